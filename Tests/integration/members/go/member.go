// SPDX-License-Identifier: Apache-2.0

// The Go member of test_sdks.py, which describes what it does.
package main

import (
	"context"
	"fmt"
	"log"
	"math"
	"os"

	goferbroke "github.com/kristianJW54/GoferBroke/sdk/go"
)

// A reader returns the lines for one key of a member. A value that cannot be read has no line.
type reader func(member string) string

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func publish[T goferbroke.Value](node *goferbroke.Node, name, format string, low, high T) reader {
	keys := []goferbroke.Key[T]{goferbroke.NewKey[T]("low", name), goferbroke.NewKey[T]("high", name)}
	must(keys[0].Set(node, low))
	must(keys[1].Set(node, high))
	return func(member string) (lines string) {
		for _, key := range keys {
			if value, err := key.Get(node, member); err == nil {
				lines += fmt.Sprintf("%s %s "+format+"\n", key.Group, name, value)
			}
		}
		return lines
	}
}

func main() {
	node, err := goferbroke.Start(goferbroke.Config{
		Name:        os.Args[1],
		ClusterName: "test",
		Host:        "127.0.0.1",
		Seeds:       []string{os.Args[2]},
		TLS:         goferbroke.TLSConfig{CAFile: os.Args[3], CertFile: os.Args[4], KeyFile: os.Args[5]},
	})
	must(err)
	events, err := node.Events(context.Background())
	must(err)
	readers := []reader{
		publish(node, "string", "%x", "", node.Name()+" é🐹"),
		publish(node, "bytes", "%x", []byte{}, []byte{0, 0xff, 0x80, 0}),
		publish[int](node, "int", "%d", math.MinInt, math.MaxInt),
		publish[int8](node, "int8", "%d", math.MinInt8, math.MaxInt8),
		publish[int16](node, "int16", "%d", math.MinInt16, math.MaxInt16),
		publish[int32](node, "int32", "%d", math.MinInt32, math.MaxInt32),
		publish[int64](node, "int64", "%d", math.MinInt64, math.MaxInt64),
		publish[uint8](node, "uint8", "%d", 0, math.MaxUint8),
		publish[uint16](node, "uint16", "%d", 0, math.MaxUint16),
		publish[uint32](node, "uint32", "%d", 0, math.MaxUint32),
		publish[uint64](node, "uint64", "%d", 0, math.MaxUint64),
		publish(node, "float64", "%.17g", -math.SmallestNonzeroFloat64, math.MaxFloat64),
		publish(node, "bool", "%t", false, true),
	}
	must(node.Handle("read", func(_ context.Context, request goferbroke.Request) (answer []byte, _ error) {
		for _, read := range readers {
			answer = append(answer, read(string(request.Payload))...)
		}
		return answer, nil
	}))
	fmt.Println("ready")
	for event := range events {
		if event.Kind == goferbroke.EventMemberStatus && event.Status == goferbroke.Dead {
			fmt.Println("dead", event.Member)
		}
	}
}
