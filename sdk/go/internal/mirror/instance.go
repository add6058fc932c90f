// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"hash/maphash"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
)

// An Instance is an entry of the catalog as one node sees it.
type Instance struct {
	catalog.Instance
	IsInOwnZone bool
}

// Key identifies and orders instances.
func Key(i catalog.Instance) string { return i.Service + "\x00" + i.Member + "\x00" + i.ID }

// Random differs between processes, which math/rand does only from Go 1.20 on.
func Random() uint64 { return new(maphash.Hash).Sum64() }

// Pick follows the rule of docs/CLIENT.md. It returns nil if no instance is offered.
func Pick(instances *Map[Instance]) (chosen *Instance) {
	var total uint64
	instances.Each(func(_ string, i *Instance) {
		if !i.Health.IsOffered() {
			return
		}
		if chosen != nil && chosen.IsInOwnZone != i.IsInOwnZone {
			if chosen.IsInOwnZone {
				return
			}
			total = 0
		}
		weight := uint64(1)
		if i.Health == catalog.Warning && i.WarningWeight > 0 {
			weight = uint64(i.WarningWeight)
		} else if i.Weight > 0 {
			weight = uint64(i.Weight)
		}
		if total += weight; Random()%total < weight {
			chosen = i
		}
	})
	return chosen
}
