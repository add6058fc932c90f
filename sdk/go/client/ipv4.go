// SPDX-License-Identifier: Apache-2.0

package client

import (
	"regexp"
	"strconv"
	"strings"
)

// ipv4Form says how a host reads as an IPv4 address. Tests/Vectors/ipv4.txt holds it to the node's rule.
type ipv4Form int

const (
	ipv4Other     ipv4Form = iota // a host name or an IPv6 address
	ipv4Clear                     // it has one meaning, as 10.9.001.005 and 127.1 have
	ipv4Ambiguous                 // resolvers read 10.9.0.010 as 10.9.0.8
	ipv4Irregular                 // other numbers and dots, such as 10.9.7
)

var (
	// Longer digits can be a name, such as the ID of a container.
	addressNumber   = regexp.MustCompile(`^(\d{0,10}|0[xX][[:xdigit:]]{0,8})$`)
	ambiguousNumber = regexp.MustCompile(`(^|\.)0+([89]|[1-7]\d)`)
)

// readIPv4 returns a clear address in its standard spelling, and any other host unchanged.
func readIPv4(host string) (string, ipv4Form) {
	parts := strings.Split(host, ".")
	var octets []string
	for _, part := range parts {
		if !addressNumber.MatchString(part) {
			return host, ipv4Other
		}
		if octet, err := strconv.ParseUint(part, 0, 8); err == nil {
			octets = append(octets, strconv.FormatUint(octet, 10))
		}
	}
	if ambiguousNumber.MatchString(host) {
		return host, ipv4Ambiguous
	}
	count := len(octets)
	isShortLoopback := (count == 2 || count == 3) && octets[0] == "127"
	if count != len(parts) || (count != 4 && !isShortLoopback) {
		return host, ipv4Irregular
	}
	standard := []string{"0", "0", "0", octets[count-1]}
	copy(standard, octets[:count-1])
	return strings.Join(standard, "."), ipv4Clear
}
