// SPDX-License-Identifier: Apache-2.0

//go:build cgo

package goferbroke

import (
	"encoding/binary"
	"math"
	"strconv"
)

// Value lists the Go types that a value can have. Each is a type of its own in the cluster.
type Value interface {
	string | []byte | int | int8 | int16 | int32 | int64 | uint8 | uint16 | uint32 | uint64 | float64 | bool
}

// A ValueType is the type of a value, with its number in docs/protocol/CORE.md.
type ValueType uint8

// The types of values.
const (
	TypeString ValueType = iota
	TypeBytes
	TypeInt
	TypeInt8
	TypeInt64
	TypeInt16
	TypeInt32
	TypeUint8
	TypeUint16
	TypeUint32
	TypeUint64
	TypeFloat64
	TypeBool
)

var typeNames = [...]string{"string", "[]byte", "int", "int8", "int64", "int16", "int32",
	"uint8", "uint16", "uint32", "uint64", "float64", "bool"}

// String returns the name of the Go type.
func (t ValueType) String() string {
	if int(t) < len(typeNames) {
		return typeNames[t]
	}
	return "type " + strconv.Itoa(int(t))
}

func bigEndian(bits uint64, size int) string {
	var bytes [8]byte
	binary.BigEndian.PutUint64(bytes[:], bits)
	return string(bytes[8-size:])
}

// encode returns false for a type that Value does not list. The result may share value's memory.
func encode(value any) (ValueType, string, bool) {
	switch v := value.(type) {
	case string:
		return TypeString, v, true
	case []byte:
		return TypeBytes, lend(v), true
	case int:
		return TypeInt, bigEndian(uint64(v), 8), true
	case int8:
		return TypeInt8, bigEndian(uint64(v), 1), true
	case int16:
		return TypeInt16, bigEndian(uint64(v), 2), true
	case int32:
		return TypeInt32, bigEndian(uint64(v), 4), true
	case int64:
		return TypeInt64, bigEndian(uint64(v), 8), true
	case uint8:
		return TypeUint8, bigEndian(uint64(v), 1), true
	case uint16:
		return TypeUint16, bigEndian(uint64(v), 2), true
	case uint32:
		return TypeUint32, bigEndian(uint64(v), 4), true
	case uint64:
		return TypeUint64, bigEndian(v, 8), true
	case float64:
		return TypeFloat64, bigEndian(math.Float64bits(v), 8), true
	case bool:
		if v {
			return TypeBool, "\x01", true
		}
		return TypeBool, "\x00", true
	}
	return 0, "", false
}

// decode copies data. It returns false if the value is not a T.
func decode[T Value](t ValueType, data []byte) (T, bool) {
	var bits uint64
	if len(data) <= 8 {
		for _, b := range data {
			bits = bits<<8 | uint64(b)
		}
	}
	var value, zero T
	var ok bool
	switch p := any(&value).(type) {
	case *string:
		*p, ok = string(data), t == TypeString
	case *[]byte:
		*p, ok = clone(data), t == TypeBytes
	case *int:
		*p, ok = int(bits), t == TypeInt && int64(int(bits)) == int64(bits)
	case *int8:
		*p, ok = int8(bits), t == TypeInt8
	case *int16:
		*p, ok = int16(bits), t == TypeInt16
	case *int32:
		*p, ok = int32(bits), t == TypeInt32
	case *int64:
		*p, ok = int64(bits), t == TypeInt64
	case *uint8:
		*p, ok = uint8(bits), t == TypeUint8
	case *uint16:
		*p, ok = uint16(bits), t == TypeUint16
	case *uint32:
		*p, ok = uint32(bits), t == TypeUint32
	case *uint64:
		*p, ok = bits, t == TypeUint64
	case *float64:
		*p, ok = math.Float64frombits(bits), t == TypeFloat64
	case *bool:
		*p, ok = bits != 0, t == TypeBool
	}
	if !ok {
		return zero, false
	}
	return value, true
}

func decodeAs[T Value](t ValueType, data []byte) any {
	value, _ := decode[T](t, data)
	return value
}

// decodeAny returns the Go value of type t.
func decodeAny(t ValueType, data []byte) any {
	switch t {
	case TypeString:
		return string(data)
	case TypeInt:
		if value, ok := decode[int](t, data); ok {
			return value
		}
		return decodeAs[int64](TypeInt64, data) // Too large for a 32-bit int.
	case TypeInt8:
		return decodeAs[int8](t, data)
	case TypeInt16:
		return decodeAs[int16](t, data)
	case TypeInt32:
		return decodeAs[int32](t, data)
	case TypeInt64:
		return decodeAs[int64](t, data)
	case TypeUint8:
		return decodeAs[uint8](t, data)
	case TypeUint16:
		return decodeAs[uint16](t, data)
	case TypeUint32:
		return decodeAs[uint32](t, data)
	case TypeUint64:
		return decodeAs[uint64](t, data)
	case TypeFloat64:
		return decodeAs[float64](t, data)
	case TypeBool:
		return decodeAs[bool](t, data)
	}
	return clone(data)
}
