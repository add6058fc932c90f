# SPDX-License-Identifier: Apache-2.0
"""What a node with default settings refuses, for the stand-ins. Tests/conformance/refusals.json holds both to the same cases."""

import re

from .._following import check_service
from ._errors import failure
from ._ipv4 import standard_host
from ._messages import Json, bytes_of

_HOST = re.compile(r"[\w.:-]{1,255}", re.ASCII)
_CONTROL_CHARACTER = re.compile("[\x00-\x1f\x7f-\x9f\u2028\u2029]")


def _check_limit(what: str, count: int, limit: int, error_name: str = "GB_EVALUE_SIZE") -> None:
    if count > limit:
        raise failure(error_name, f"expected at most {limit} {what}, found {count}")


def _check_printable(what: str, text: str) -> None:
    if not 1 <= len(text.encode()) <= 255 or _CONTROL_CHARACTER.search(text):
        raise failure("GB_EINVAL", f"expected {what} of 1 to 255 printable bytes, found {text!r}")


def _check_address(address: str) -> None:
    if not _HOST.fullmatch(address) or address.count(":") == 1 or standard_host(address) in (None, "0.0.0.0", "::"):
        raise failure("GB_EINVAL", f"expected an IP address or host name that others can dial, without a port, found {address!r}")


def check_instance(instance_id: str, instance: Json) -> None:
    tags = instance.get("tags", [])
    metadata = instance.get("metadata", {})
    texts = [instance["service"], instance_id, instance.get("address", ""), *tags, *metadata.values()]
    if not all(isinstance(text, str) for text in texts):
        raise failure("GB_EINVAL", "an instance's id, address, tags and metadata must be strings")
    keys = [str(key) for key in metadata]  # JSON does the same.
    check_service(instance["service"])
    _check_limit("bytes in an instance's id", len(instance_id.encode()), 200)
    _check_limit("tags", len(tags), 64)
    _check_limit("metadata keys", len(keys), 64)
    _check_limit("bytes of text in an instance", len("".join(texts + keys).encode()), 16384)
    _check_printable("an id", instance_id)
    if "address" in instance:
        _check_address(instance["address"])
    for key in keys:
        _check_printable("a metadata key", key)


def check_shared_write(fields: Json) -> None:
    if not fields["group"]:
        raise failure("GB_EGROUP", "the group of a shared value is empty")
    _check_limit("bytes in the group of a shared value", len(bytes_of(fields["group"])), 248, "GB_EGROUP")
    _check_limit("bytes in a key", len(bytes_of(fields["key"])), 1024, "GB_EKEY_SIZE")
    if fields.get("type") in ("string", "bytes"):
        _check_limit("bytes in a shared value", len(bytes_of(fields["value"])), 1 << 20)
