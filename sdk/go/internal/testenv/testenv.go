// SPDX-License-Identifier: Apache-2.0

// Package testenv reads the settings that the tests of all languages share.
package testenv

import (
	"os"
	"strconv"
	"time"
)

// Patience is how long a test waits for something that must happen: GB_TEST_PATIENCE seconds, or else one minute.
func Patience() time.Duration {
	if seconds, err := strconv.Atoi(os.Getenv("GB_TEST_PATIENCE")); err == nil {
		return time.Duration(seconds) * time.Second
	}
	return time.Minute
}
