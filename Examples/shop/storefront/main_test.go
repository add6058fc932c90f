// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
	"github.com/kristianJW54/GoferBroke/sdk/go/client"
)

func TestThePageShowsTheFlagAndTheCart(t *testing.T) {
	cart := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "tea") }))
	defer cart.Close()
	standIn := client.NewStandIn()
	defer standIn.Close()
	storefront := httptest.NewServer(pages(context.Background(), standIn.Client()))
	defer storefront.Close()

	if page, err := fetch(storefront.URL); err == nil {
		t.Fatalf("got %q without a cart", page)
	}
	if _, err := fetch(storefront.URL + "/health"); err != nil {
		t.Fatalf("the storefront is unhealthy without a cart: %v", err)
	}
	standIn.SetShared("flags", "sale", true)
	standIn.SetInstances("cart", catalog.Instance{Host: "127.0.0.1", Port: cart.Listener.Addr().(*net.TCPAddr).Port})
	if page, err := fetch(storefront.URL); !strings.HasSuffix(string(page), " sale=true\ntea") {
		t.Fatalf("got %q, %v", page, err)
	}
}
