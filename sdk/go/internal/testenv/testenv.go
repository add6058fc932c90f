// SPDX-License-Identifier: Apache-2.0

// Package testenv reads the settings that the tests of all languages share.
package testenv

import (
	"fmt"
	"hash/crc32"
	"os"
	"strconv"
	"strings"
	"time"
)

// Cluster returns the cluster name for a test and its subtests. A node may redial a port that another test has taken since,
// and must not join that test's cluster.
func Cluster(t interface{ Name() string }) string {
	test, _, _ := strings.Cut(t.Name(), "/")
	return fmt.Sprintf("go-%d-%x", os.Getpid(), crc32.ChecksumIEEE([]byte(test)))
}

// Patience is how long a test waits for something that must happen: GB_TEST_PATIENCE seconds, or else one minute.
func Patience() time.Duration {
	if seconds, err := strconv.Atoi(os.Getenv("GB_TEST_PATIENCE")); err == nil {
		return time.Duration(seconds) * time.Second
	}
	return time.Minute
}
