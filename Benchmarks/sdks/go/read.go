// SPDX-License-Identifier: Apache-2.0

// The Go program of Benchmarks/sdks/run, which describes what it does.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"syscall"
	"time"

	goferbroke "github.com/kristianJW54/GoferBroke/sdk/go"
)

const (
	reads = 200_000
	value = 1234567890123
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func cpuNanoseconds() int64 {
	var usage syscall.Rusage
	must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return usage.Utime.Nano() + usage.Stime.Nano()
}

func main() {
	key := goferbroke.NewKey[int64]("shop", "visitors")
	owner, err := goferbroke.Start(goferbroke.Config{Name: "owner"})
	must(err)
	defer owner.Close()
	must(key.Set(owner, value))
	reader, err := goferbroke.Start(goferbroke.Config{Name: "reader", Seeds: []string{fmt.Sprint("127.0.0.1:", owner.Port())}})
	must(err)
	defer reader.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	must(reader.WaitSynced(ctx))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		begin := cpuNanoseconds()
		for i := 0; i < reads; i++ {
			if found, err := key.Get(reader, "owner"); found != value {
				log.Fatal("read ", found, ": ", err)
			}
		}
		fmt.Println(float64(cpuNanoseconds()-begin) / reads)
	}
}
