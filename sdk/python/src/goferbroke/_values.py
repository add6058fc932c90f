# SPDX-License-Identifier: Apache-2.0
"""Converts Python values to and from their bytes on the wire."""

import enum
import math
import numbers
import struct
from collections.abc import Callable, Mapping
from typing import TypeAlias, TypeVar

from ._errors import EINVAL, ETYPE, error_for

T = TypeVar("T")
Value: TypeAlias = str | bytes | int | float | bool
Payload: TypeAlias = bytes | bytearray | memoryview | str


class ValueType(enum.IntEnum):
    """The type of a value on the wire. INT has 64 bits, and is Swift's Int and Go's int."""

    STRING = 0
    BYTES = 1
    INT = 2
    INT8 = 3
    INT64 = 4
    INT16 = 5
    INT32 = 6
    UINT8 = 7
    UINT16 = 8
    UINT32 = 9
    UINT64 = 10
    FLOAT64 = 11
    BOOL = 12


_FORMATS = {
    ValueType.INT: ">q",
    ValueType.INT8: ">b",
    ValueType.INT16: ">h",
    ValueType.INT32: ">i",
    ValueType.INT64: ">q",
    ValueType.UINT8: ">B",
    ValueType.UINT16: ">H",
    ValueType.UINT32: ">I",
    ValueType.UINT64: ">Q",
    ValueType.FLOAT64: ">d",
    ValueType.BOOL: ">?",
}
_UNPACK: dict[int, Callable[[bytes], tuple[Value, ...]]] = {kind: struct.Struct(form).unpack for kind, form in _FORMATS.items()}
_UNPACK[ValueType.STRING] = lambda data: (data.decode(),)
_UNPACK[ValueType.BYTES] = lambda data: (data,)


def decode(kind: int, data: bytes) -> Value:
    return _UNPACK[kind](data)[0]


def _default_type(value: object) -> ValueType:
    if isinstance(value, str):
        return ValueType.STRING
    if isinstance(value, bool):
        return ValueType.BOOL
    if isinstance(value, int):
        return ValueType.INT
    if isinstance(value, float):
        return ValueType.FLOAT64
    if isinstance(value, bytes | bytearray | memoryview):
        return ValueType.BYTES
    raise error_for(ETYPE, f"cannot store a {type(value).__name__}; use str, bytes, int, float or bool")


def encode(value: Value | Payload, wanted: ValueType | None) -> tuple[ValueType, bytes]:
    default = _default_type(value)
    if wanted is not None and not isinstance(wanted, ValueType):
        raise error_for(ETYPE, f"type must be a goferbroke.ValueType, not {wanted!r}")
    kind = default if wanted is None else wanted
    is_number = kind in _FORMATS and kind is not ValueType.BOOL
    if kind is not default and not (default is ValueType.INT and is_number):
        raise error_for(ETYPE, f"cannot store a {type(value).__name__} as {kind.name}")
    if not isinstance(value, int | float):
        return kind, payload_bytes(value)
    try:
        return kind, struct.pack(_FORMATS[kind], value)
    except (struct.error, OverflowError):
        raise error_for(ETYPE, f"the number is out of range for {kind.name}") from None


def payload_bytes(payload: Payload) -> bytes:
    if isinstance(payload, str):
        return payload.encode()
    if isinstance(payload, bytes | bytearray | memoryview):
        return bytes(payload)
    raise error_for(ETYPE, f"a payload must be bytes or str, not {type(payload).__name__}")


def pairs_of(what: str, mapping: Mapping[str, T] | None) -> tuple[tuple[str, T], ...]:
    if mapping is not None and not isinstance(mapping, Mapping):
        raise TypeError(f"{what} must be a mapping such as a dict, not {type(mapping).__name__}")
    return tuple((mapping or {}).items())


def uint16(what: str, number: int) -> int:
    if not isinstance(number, int):
        raise TypeError(f"{what} must be an int, not {type(number).__name__}")
    if not 1 <= number <= 65535:
        raise error_for(EINVAL, f"expected a {what} from 1 to 65535, found {number}")
    return number


def check_seconds(what: str, seconds: object) -> None:
    if not isinstance(seconds, numbers.Real):
        raise TypeError(f"{what} must be a number of seconds, not {seconds!r}")


def ticks(what: str, seconds: float, per_second: int, most_seconds: int) -> int:
    """Rounds a duration up, so that a short one never becomes 0, which means "no limit" to the library."""
    check_seconds(what, seconds)
    if not 0 < seconds <= most_seconds:
        raise error_for(EINVAL, f"{what} must be more than 0 and at most {most_seconds} seconds, not {seconds}")
    return math.ceil(seconds * per_second)


def ttl_ms(ttl: float | None) -> int:
    """0 stands for a value that does not expire."""
    return 0 if ttl is None else ticks("ttl", ttl, 1000, (2**32 - 1) // 1000)
