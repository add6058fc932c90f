// SPDX-License-Identifier: Apache-2.0

// The storefront shows the cart, and tells the other services the shop's currency.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
	"github.com/kristianJW54/GoferBroke/sdk/go/client"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	port := listener.Addr().(*net.TCPAddr).Port

	gofer := must(client.Dial(ctx, "", &client.Options{Reconnect: true}))
	sale := must(client.Follow(ctx, gofer, "flags", "sale", false))
	carts := must(gofer.FollowService(ctx, "cart"))

	http.HandleFunc("/currency", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "EUR") })
	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		var body []byte
		cart, err := carts.Pick()
		if err == nil {
			body, err = fetch("http://" + cart.HostPort())
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		fmt.Fprintf(w, "storefront:%d sale=%t\n%s", port, sale.Value(), body)
	})
	server := &http.Server{ReadHeaderTimeout: 10 * time.Second}
	go server.Serve(listener)

	must(gofer.Announce(ctx, catalog.Definition{Service: "storefront", Port: port}))
	<-ctx.Done()
	gofer.Close() // first, so that callers turn away while the server still answers
	server.Shutdown(context.Background())
}

func fetch(url string) ([]byte, error) {
	response, err := (&http.Client{Timeout: 10 * time.Second}).Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answered %s", url, response.Status)
	}
	return io.ReadAll(response.Body)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
