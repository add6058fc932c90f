// SPDX-License-Identifier: Apache-2.0

package goferbroke

import (
	"io"
	"net"
	"sync"
	"testing"
)

// A relay forwards connections to a node, and can hold back what that node sends.
type relay struct {
	address string
	gate    sync.RWMutex
}

func startRelay(t testing.TB, to *Node) *relay {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	r, target := &relay{address: listener.Addr().String()}, seeds(to)[0]
	go func() {
		for {
			caller, err := listener.Accept()
			if err != nil {
				return
			}
			go r.forward(caller, target)
		}
	}()
	return r
}

// forward ends when either side closes its connection.
func (r *relay) forward(caller net.Conn, target string) {
	defer caller.Close()
	node, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	go func() {
		defer node.Close()
		io.Copy(node, caller)
	}()
	io.Copy(gatedWriter{caller, &r.gate}, node)
}

func (r *relay) pauseDuring(body func()) {
	r.gate.Lock()
	defer r.gate.Unlock()
	body()
}

type gatedWriter struct {
	io.Writer
	gate *sync.RWMutex
}

func (w gatedWriter) Write(data []byte) (int, error) {
	w.gate.RLock()
	defer w.gate.RUnlock()
	return w.Writer.Write(data)
}
