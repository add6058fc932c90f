// SPDX-License-Identifier: Apache-2.0

package goferbroke

// #include "bridge.h"
import "C"

import (
	"fmt"
	"time"
)

// A Key names a value and fixes its type. Each member can have its own value for it.
type Key[T Value] struct {
	Group string
	Name  string
}

// NewKey returns the key name in group.
func NewKey[T Value](group, name string) Key[T] { return Key[T]{group, name} }

// Set is Node.Set for this key.
func (k Key[T]) Set(n *Node, value T) error { return n.Set(k.Group, k.Name, value) }

// SetWithTTL is Node.SetWithTTL for this key.
func (k Key[T]) SetWithTTL(n *Node, value T, ttl time.Duration) error {
	return n.SetWithTTL(k.Group, k.Name, value, ttl)
}

// SetOrdered is Node.SetOrdered for this key.
func (k Key[T]) SetOrdered(n *Node, value T) error { return n.SetOrdered(k.Group, k.Name, value) }

// Delete is Node.Delete for this key.
func (k Key[T]) Delete(n *Node) error { return n.Delete(k.Group, k.Name) }

// Get is Node.Get for this key. It returns ErrType unless the value has exactly the type T.
// Reading a number or a bool allocates nothing.
func (k Key[T]) Get(n *Node, member string) (T, error) {
	var raw C.bridge_value
	data, err := n.read(member, k.Group, k.Name, &raw)
	if err != nil {
		var zero T
		return zero, err
	}
	value, ok := decode[T](ValueType(raw._type), data)
	if !ok {
		wanted, _, _ := encode(value)
		message := fmt.Sprintf("cannot read a value of type %v as %v", ValueType(raw._type), wanted)
		return value, &Error{n.getOp(member, k.Group, k.Name), ErrType, message}
	}
	return value, nil
}

// Selector selects this key of every member, for Node.List and Node.Watch.
func (k Key[T]) Selector() Selector { return Selector{KeyGroup: k.Group, Key: k.Name} }

// From returns the value of a delta, and whether it belongs to this key and has its type.
func (k Key[T]) From(delta Delta) (T, bool) {
	if delta.KeyGroup != k.Group || delta.Key != k.Name {
		var zero T
		return zero, false
	}
	value, ok := delta.Value.(T)
	return value, ok
}
