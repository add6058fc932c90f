// SPDX-License-Identifier: Apache-2.0

package goferbroke

import (
	"testing"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
)

func TestFollow(t *testing.T) {
	a, b := pair(t)
	must(t, b.SetShared("flags", "checkout", "on"))
	checkout, err := Follow(testContext(t), b, "flags", "checkout", false)
	must(t, err)
	equal(t, checkout.Value() && checkout.Age() == 0, true)
	changed := checkout.Changed()
	must(t, b.DeleteShared("flags", "checkout"))
	waitClosed(t, changed)
	equal(t, checkout.Value(), false)

	cart, err := b.FollowService(testContext(t), "Cart")
	must(t, err)
	wantError(t, errorOf(cart.Pick()), ErrNotFound)
	must(t, a.Announce(catalog.Definition{Service: "cart", Port: 80}))
	eventually(t, "the instance", func() bool { return errorOf(cart.Pick()) == nil })
	must(t, b.Close())
	eventually(t, "a growing age", func() bool { return cart.Age() > 0 && checkout.Age() > 0 })
	equal(t, len(cart.Instances()), 1)
}
