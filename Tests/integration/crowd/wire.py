# SPDX-License-Identifier: Apache-2.0
"""Encodings, hashes and frames: docs/protocol/CORE.md."""

import ctypes
import enum
import functools
import io
import tempfile

from client import HEADER, MAGIC, VERSION

from crowd.native import build_library

WORD = 2**64
GOLDEN = 0x9E3779B97F4A7C15


class Frame(enum.IntEnum):
    HELLO = 1
    WELCOME = 2
    PING = 4
    PONG = 5
    HEARTBEAT = 6
    HEARTBEAT_ACK = 7
    INDEX = 8
    DELTAS = 9
    SYN = 10
    SYN_ACK = 11
    ACK = 12
    PULL = 13
    PULL_CANCEL = 14
    PRUNE = 15
    I_HAVE = 16
    GRAFT = 17
    PROBE = 18
    PROBE_RESULT = 19
    BYE = 20
    ERROR = 21
    MESSAGE = 25


@functools.lru_cache(maxsize=2**16)
def varint(number):
    encoded = bytearray()
    while number >= 0x80:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def zigzag(number):
    return varint(2 * number if number >= 0 else -2 * number - 1)


def sized(value):
    """The encodings `bytes` and `name`."""
    data = value.encode() if isinstance(value, str) else value
    return varint(len(data)) + data


def counted(entries):
    return varint(len(entries)) + b"".join(entries)


def be(size, number):
    return number.to_bytes(size, "big")


class Reader(io.BytesIO):
    def be(self, size):
        return int.from_bytes(self.read(size), "big")

    def varint(self):
        number = shift = 0
        while True:
            (byte,) = self.read(1)
            number |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return number

    def zigzag(self):
        number = self.varint()
        return number >> 1 ^ -(number & 1)

    def sized(self):
        return self.read(self.varint())

    def name(self):
        return self.sized().decode()


def fnv(name):
    return functools.reduce(lambda value, byte: (value ^ byte) * 0x100000001B3 % WORD, name.encode(), 0xCBF29CE484222325)


def mix(value):
    value = (value ^ value >> 30) * 0xBF58476D1CE4E5B9 % WORD
    value = (value ^ value >> 27) * 0x94D049BB133111EB % WORD
    return value ^ value >> 31


def combine(first, second):
    return mix((first + GOLDEN + mix(second)) % WORD)


@functools.cache
def ring_positions(name):
    name_hash = fnv(name)
    return [mix(name_hash ^ GOLDEN * (ring + 1) % WORD) for ring in range(4)]


@functools.cache
def checksum_function():
    with tempfile.TemporaryDirectory() as folder:
        function = ctypes.PyDLL(build_library("checksum", folder)).crc32c
    function.argtypes = [ctypes.c_char_p, ctypes.c_size_t]
    function.restype = ctypes.c_uint32
    return function


def encode_frame(kind, payload, request_id):
    head = HEADER.pack(MAGIC, VERSION, kind, 0, be(3, len(payload)), request_id, 0)[:-4]
    return head + be(4, checksum_function()(head + payload, len(head) + len(payload))) + payload


async def read_frame(stream):
    _, _, kind, _, size, request_id, _ = HEADER.unpack(await stream.readexactly(HEADER.size))
    return Frame(kind), Reader(await stream.readexactly(int.from_bytes(size, "big"))), request_id
