// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
	"github.com/kristianJW54/GoferBroke/sdk/go/client"
)

// A webServer is a server that a test can hang, and whose port it can close.
type webServer struct {
	isHung atomic.Bool

	mu            sync.Mutex
	service, port string
	listener      net.Listener
}

func (s *webServer) perform(c *client.Client, verb string, word []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch verb {
	case "http-serve":
		s.service = word[0]
		s.port = word[1]
		s.listen(c)
	case "http-hang":
		s.isHung.Store(true)
	case "http-resume":
		s.isHung.Store(false)
	case "http-close":
		return s.listener.Close()
	case "http-open":
		s.listen(c)
	default:
		return fmt.Errorf("unknown command %s", verb)
	}
	return nil
}

func (s *webServer) listen(c *client.Client) {
	listener := must(net.Listen("tcp", "127.0.0.1:"+s.port))
	s.listener = listener
	definition := catalog.Definition{Service: s.service}
	go func() {
		say("* http-ended", c.ServeListener(context.Background(), &http.Server{Handler: s}, listener, definition))
	}()
}

func (s *webServer) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	if !s.isHung.Load() {
		say("* http-request answered", r.RequestURI)
		return
	}
	say("* http-request held", r.RequestURI)
	for s.isHung.Load() {
		time.Sleep(10 * time.Millisecond)
	}
}
