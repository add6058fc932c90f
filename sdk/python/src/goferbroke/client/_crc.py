# SPDX-License-Identifier: Apache-2.0
"""CRC-32C, which the standard library lacks.

A Python loop over the bytes is too slow for large values. So a block is first folded into a few bytes with the same checksum,
by shifts and XORs of big integers, which run in C. As a polynomial, the front of the block times x^d equals the front times
(x^d mod P), so the front can be added to the bytes that follow d bits later, and then dropped.
"""

_BLOCK = 65536
_FOLD_FROM = 160
# A distance in bytes, and x^(8 * distance) mod P. Each is about half of the previous one, and its remainder has few bits set.
_REMAINDERS = (
    (34122, 0x00464908),
    (17086, 0x0A420112),
    (9181, 0xA1000090),
    (5158, 0x01462840),
    (2797, 0x144044A0),
    (1436, 0xF0008588),
    (824, 0x0F909020),
    (432, 0x80E98082),
    (220, 0x98225982),
    (115, 0xA45B2804),
    (63, 0x5B630458),
)
_FOLDS = [(distance, [31 - bit for bit in range(32) if remainder >> bit & 1]) for distance, remainder in _REMAINDERS]


def _table_entry(state: int) -> int:
    for _ in range(8):
        state = state >> 1 ^ (0x82F63B78 if state & 1 else 0)
    return state


_TABLE = [_table_entry(byte) for byte in range(256)]


def _fold(block: bytes, state: int) -> bytes:
    """Returns a few bytes that lead from state 0 to the same state as `block` does from `state`."""
    number, size = int.from_bytes(block, "little") ^ state, len(block)
    for distance, shifts in _FOLDS:
        while size > distance:
            dropped = min(distance - 4, size - distance)
            front = number & ((1 << 8 * dropped) - 1)
            product = 0
            for shift in shifts:
                product ^= front << shift
            number = (number >> 8 * dropped) ^ (product << (8 * (distance - dropped) - 31))
            size -= dropped
    return number.to_bytes(size, "little")


def crc32c(data: bytes, previous: int = 0) -> int:
    """The checksum of `data`, after bytes whose checksum is `previous`."""
    state, table = previous ^ 0xFFFFFFFF, _TABLE
    for start in range(0, len(data), _BLOCK):
        block = data[start : start + _BLOCK]
        if len(block) >= _FOLD_FROM:
            block, state = _fold(block, state), 0
        for byte in block:
            state = table[state & 0xFF ^ byte] ^ state >> 8
    return state ^ 0xFFFFFFFF
