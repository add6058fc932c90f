# SPDX-License-Identifier: Apache-2.0
"""Converts a followed value to the type of its default, by the rules that Swift and Go have too."""

import contextlib
import math
import re
from collections.abc import Callable
from typing import Any

from ._values import Value

_WORDS = dict.fromkeys(("true", "yes", "on", "1"), True) | dict.fromkeys(("false", "no", "off", "0"), False)
# int() and float() alone would also take underscores, other scripts' digits and "nan".
_INTEGER = re.compile(r"[+-]?[0-9]{1,100}")
_DECIMAL = re.compile(r"[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([eE][+-]?[0-9]+)?")


def _to_bool(value: Value) -> bool | None:
    return _WORDS.get(str(value).strip().lower()) if isinstance(value, str | int) else None


def _to_int(value: Value) -> int | None:
    if isinstance(value, str):
        return int(value.strip()) if _INTEGER.fullmatch(value.strip()) else None
    return int(value) if type(value) is int or (isinstance(value, float) and value.is_integer()) else None


def _to_float(value: Value) -> float | None:
    if isinstance(value, str):
        return number if _DECIMAL.fullmatch(value.strip()) and math.isfinite(number := float(value.strip())) else None
    return None if isinstance(value, bool | bytes) else float(value)


def _to_str(value: Value) -> str | None:
    if isinstance(value, bytes):
        with contextlib.suppress(UnicodeDecodeError):
            return value.decode()
        return None
    return str(value).lower() if isinstance(value, bool) else str(value)


def _to_bytes(value: Value) -> bytes | None:
    if isinstance(value, str):
        return value.encode()
    return value if isinstance(value, bytes) else None


_CONVERTERS: dict[type, Callable[[Value], Any]] = {bool: _to_bool, int: _to_int, float: _to_float, str: _to_str, bytes: _to_bytes}


def converter_for(default: object) -> Callable[[Value], Any]:
    """The function returns None for a value that does not fit."""
    if type(default) not in _CONVERTERS:
        raise TypeError(f"the default must be a bool, int, float, str or bytes, not {type(default).__name__}")
    return _CONVERTERS[type(default)]
