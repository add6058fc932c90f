// SPDX-License-Identifier: Apache-2.0

package client

import (
	"regexp"
	"strings"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
	"github.com/kristianJW54/GoferBroke/sdk/go/internal/mirror"
)

// What a node with default limits refuses. Tests/conformance/refusals.json holds these rules to the node's.

const (
	maxInstanceID     = 200
	maxInstanceLabels = 64 // of tags, and of metadata keys
	maxInstanceText   = 16 << 10
	maxMetadataKey    = 255
	maxWeight         = 65535
	maxSharedGroup    = 248
	defaultMaxKey     = 1024
	defaultMaxValue   = 1 << 20
)

var (
	hostText      = regexp.MustCompile(`^[\w.:-]{1,255}$`)
	printableText = regexp.MustCompile(`^[^\p{Cc}\x{2028}\x{2029}]+$`)
)

func invalidService(kind *Error, name string) *Error {
	return failure(kind, "%s, unlike %q", mirror.ServiceNameRule, name)
}

func validateDefinition(d catalog.Definition) error {
	d.ID = instanceID(d)
	switch {
	case d.Service == "":
		return errNoServiceName
	case !mirror.IsServiceName(d.Service):
		return invalidService(ErrInvalidArgument, d.Service)
	case d.Weight < 0 || d.Weight > maxWeight:
		return failure(ErrBadRequest, "the weight must be from 1 to %d, not %d", maxWeight, d.Weight)
	case len(d.ID) > maxInstanceID:
		return failure(ErrValueSize, "the ID has %d bytes, and the limit is %d", len(d.ID), maxInstanceID)
	case len(d.Tags) > maxInstanceLabels:
		return failure(ErrValueSize, "the instance has %d tags, and the limit is %d", len(d.Tags), maxInstanceLabels)
	case len(d.Metadata) > maxInstanceLabels:
		return failure(ErrValueSize, "the instance has %d metadata keys, and the limit is %d", len(d.Metadata), maxInstanceLabels)
	case textSize(d) > maxInstanceText:
		return failure(ErrValueSize, "the instance has %d bytes of text, and the limit is %d", textSize(d), maxInstanceText)
	case !printableText.MatchString(d.ID):
		return failure(ErrInvalidArgument, "the ID %q has a control character", d.ID)
	case d.Address != "" && !isDiallable(d.Address):
		return failure(ErrInvalidArgument, "the address must be an IP address or host name that others can dial, not %q", d.Address)
	}
	for key := range d.Metadata {
		if len(key) > maxMetadataKey || !printableText.MatchString(key) {
			return failure(ErrInvalidArgument, "a metadata key has 1 to %d printable bytes, unlike %q", maxMetadataKey, key)
		}
	}
	return nil
}

func textSize(d catalog.Definition) int {
	size := len(d.Service) + len(d.ID) + len(d.Address)
	for _, tag := range d.Tags {
		size += len(tag)
	}
	for key, value := range d.Metadata {
		size += len(key) + len(value)
	}
	return size
}

func isDiallable(host string) bool {
	host, form := readIPv4(host)
	hasPort := strings.Count(host, ":") == 1
	isWildcard := host == "0.0.0.0" || host == "::"
	return hostText.MatchString(host) && !hasPort && !isWildcard && (form == ipv4Other || form == ipv4Clear)
}

// validateShared takes a write or a deletion.
func validateShared(w wireValue) error {
	e, err := w.entry()
	size := 0
	switch value := e.Value.(type) {
	case string:
		size = len(value)
	case []byte:
		size = len(value)
	}
	switch {
	case len(e.Group) < 1 || len(e.Group) > maxSharedGroup:
		return failure(ErrGroupSize, "the group must have 1 to %d bytes, not %d", maxSharedGroup, len(e.Group))
	case len(e.Key) > defaultMaxKey:
		return failure(ErrKeySize, "the key has %d bytes, and the limit is %d", len(e.Key), defaultMaxKey)
	case size > defaultMaxValue:
		return failure(ErrValueSize, "the value has %d bytes, and the limit is %d", size, defaultMaxValue)
	}
	return err
}
