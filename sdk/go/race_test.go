// SPDX-License-Identifier: Apache-2.0

//go:build race

package goferbroke

func init() { buildFlags = []string{"-race"} }
