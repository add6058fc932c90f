# SPDX-License-Identifier: Apache-2.0
"""The node's rule for IPv4 addresses. Tests/Vectors/ipv4.txt holds both to the same cases."""

import re

from ._errors import failure

# Longer digits can be a name, such as the id of a container.
_NUMBER = re.compile(r"[0-9]{0,10}|0x[0-9a-f]{0,8}")
_AMBIGUOUS_NUMBER = re.compile(r"0+([89]|[1-7][0-9])")


def standard_host(host: str) -> str | None:
    """An IPv4 address in its standard spelling, or a name unchanged. None for other numbers and dots, such as 10.9.7.

    Raises for an ambiguous address: resolvers read 10.9.0.010 as 10.9.0.8.
    """
    parts = host.lower().split(".")
    if not all(_NUMBER.fullmatch(part) for part in parts):
        return host
    if any(_AMBIGUOUS_NUMBER.match(part) for part in parts):
        raise failure("GB_EINVAL", f"the address {host!r} is ambiguous: a leading zero can mean an octal number; remove the leading zeros")
    if "" in parts or "0x" in parts:
        return None
    octets = [int(part, 16 if part.startswith("0x") else 10) for part in parts]
    while octets[0] == 127 and 1 < len(octets) < 4:
        octets.insert(-1, 0)
    return ".".join(map(str, octets)) if len(octets) == 4 and max(octets) <= 255 else None
