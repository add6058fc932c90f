// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"sync/atomic"

	"github.com/kristianJW54/GoferBroke/sdk/go/follow"
)

var followedGroup atomic.Pointer[follow.Group]

// convert reads a key with a default of the named type.
func convert(group *follow.Group, valueType, key, word string) any {
	switch fallback := parsers[valueType](word).(type) {
	case bool:
		return follow.Get(group, key, fallback)
	case int:
		return follow.Get(group, key, fallback)
	case float64:
		return follow.Get(group, key, fallback)
	case string:
		return toHex(follow.Get(group, key, fallback))
	case []byte:
		return toHex(follow.Get(group, key, fallback))
	}
	panic("no conversion to " + valueType)
}

func performFollowing(verb string, word []string, item func(...any)) (err error) {
	switch verb {
	case "follow-group":
		followedGroup.Store(must(node.FollowGroup(context.Background(), word[0])))
	case "follow-service":
		_, err = node.FollowService(context.Background(), string(fromHex(word[0])))
	case "convert":
		item(convert(followedGroup.Load(), word[0], word[1], word[2]))
	}
	return err
}
