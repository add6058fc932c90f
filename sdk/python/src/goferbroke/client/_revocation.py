# SPDX-License-Identifier: Apache-2.0
"""Looks the node's certificates up in revocation lists.

The check of the ssl module would refuse a CA without a list and an outdated list, which nodes accept. The rules here are
those of csrc/tls/revocation.c, and Tests/revocation has the cases that all clients must agree on.
"""

import ssl
from typing import Any, NamedTuple

from .._log import log
from . import _signatures
from ._credentials import CERTIFICATE, Content, CredentialFile
from ._errors import failure

_INTEGER, _SEQUENCE, _KEY_ID, _TAGGED_0, _TAGGED_3 = 0x02, 0x30, 0x80, 0xA0, 0xA3
_AUTHORITY_KEY, _REASON, _REMOVE_FROM_LIST = b"\x55\x1d\x23", b"\x55\x1d\x15", b"\x0a\x01\x08"
_SUBJECT_KEY = b"\x55\x1d\x0e"


class _Certificate(NamedTuple):
    der: bytes
    serial: bytes
    issuer: list[bytes]
    subject: list[bytes]
    key_id: bytes | None


class _List(NamedTuple):
    der: bytes
    issuer: list[bytes]
    key_id: bytes | None
    serials: set[bytes]

    def is_from(self, ca: _Certificate) -> bool:
        if self.issuer != ca.subject:
            return False
        if _signatures.can_verify():
            return _signatures.is_signed_by(self.der, ca.der)
        return None in (self.key_id, ca.key_id) or self.key_id == ca.key_id

    def is_forged_for(self, ca: _Certificate) -> bool:
        """Whether it names the CA's key, but has another signature."""
        names_key = self.key_id is not None and self.key_id == ca.key_id
        return names_key and _signatures.can_verify() and not _signatures.is_signed_by(self.der, ca.der)


def _elements(der: bytes) -> list[tuple[int, bytes]]:
    """The tags and contents of consecutive DER elements. Raises ValueError."""
    found, at = [], 0
    while at < len(der):
        tag, size = der[at : at + 2]
        start = at + 2 + max(size - 0x80, 0)
        at = start + (int.from_bytes(der[at + 2 : start]) if size > 0x80 else size)
        if at > len(der):
            raise ValueError("an element is cut short")
        found.append((tag, der[start:at]))
    return found


def _contents(der: bytes) -> list[bytes]:
    return [content for _, content in _elements(der)]


def _name(der: bytes) -> list[bytes]:
    """Names match whatever their case, spacing and string types."""
    return [b" ".join(_contents(pair)[1].lower().split()) for part in _contents(der) for pair in _contents(part)]


def _extension(extensions: bytes, wanted: bytes) -> bytes | None:
    return next((parts[-1] for parts in map(_contents, _contents(extensions)) if parts[0] == wanted), None)


def _key_id(tagged_extensions: bytes | None) -> bytes | None:
    authority = tagged_extensions and _extension(_contents(tagged_extensions)[0], _AUTHORITY_KEY)
    return dict(_elements(_contents(authority)[0])).get(_KEY_ID) if authority else None


def _signed_fields(der: bytes, version_tag: int) -> list[tuple[int, bytes]]:
    fields = _elements(_contents(_contents(der)[0])[0])
    return fields[1:] if fields[0][0] == version_tag else fields


def _certificate(der: bytes) -> _Certificate:
    (_, serial), _, (_, issuer), _, (_, subject), *rest = _signed_fields(der, _TAGGED_0)
    extensions = dict(rest).get(_TAGGED_3)
    key_id = extensions and _extension(_contents(extensions)[0], _SUBJECT_KEY)
    return _Certificate(der, serial, _name(issuer), _name(subject), _contents(key_id)[0] if key_id else None)


def _list(der: bytes) -> _List:
    _, (_, issuer), *rest = _signed_fields(der, _INTEGER)
    entries = map(_contents, _contents(dict(rest).get(_SEQUENCE, b"")))
    serials = {serial for serial, _, *extensions in entries if _extension(b"".join(extensions), _REASON) != _REMOVE_FROM_LIST}
    return _List(der, _name(issuer), _key_id(dict(rest).get(_TAGGED_0)), serials)


class Revocations:
    def __init__(self, crl: Content, ca: Content) -> None:
        self.contents = crl, ca
        self._file = CredentialFile("CRL", crl)
        lists, cas = self._file.blocks("CRL"), CredentialFile("CA", ca).blocks(CERTIFICATE)
        try:
            self._lists = [_list(block.der) for block in lists]
            self._cas = [_certificate(block.der) for block in cas]
        except (ValueError, IndexError) as error:
            raise self._file.refusal("a CRL is damaged; copy or export it again as PEM") from error
        if not _signatures.can_verify():
            log.warning("this Python cannot verify the signatures of CRLs; protect them as you do the CA source=%r", self._file.name)

    def check(self, connection: Any) -> None:
        try:
            chain = [_certificate(der) for der in _verified_chain(connection)]
        except (ValueError, IndexError) as error:
            raise failure("GB_ETLS", "the node's certificate is not valid DER") from error
        self._check_origins(chain)
        for certificate, issuer in zip(chain, [*chain[1:], None], strict=True):
            naming = [each for each in self._lists if each.issuer == certificate.issuer and certificate.serial in each.serials]
            # The issuer of the highest CA may be unknown, so its lists are believed.
            if any(issuer is None or each.is_from(issuer) for each in naming):
                raise failure("GB_ETLS", "the node's certificate, or that of its CA, is revoked")

    def _check_origins(self, chain: list[_Certificate]) -> None:
        """A wrong file would silently revoke nothing."""
        signed = [each for each in self._lists if any(map(each.is_from, self._cas + chain[1:]))]
        for each in self._lists:
            if each not in signed and any(map(each.is_forged_for, chain[1:])):
                raise self._file.refusal("a CRL is not signed by the trusted CA whose key it names; use the current CA's CRL")
            namesakes = [ca for ca in self._cas if ca.subject == each.issuer]
            if each in signed or not namesakes:
                continue
            is_forged = each.key_id is not None and any(ca.key_id == each.key_id for ca in namesakes)
            if is_forged or all(other.issuer != each.issuer for other in signed):
                raise self._file.refusal("a CRL is not signed by the trusted CA of that name; use the current CA's CRL")
        # With an intermediate CA in the CA file, a list may be that of an unknown sibling.
        may_have_sibling = len(chain) > 2 and any(ca.issuer != ca.subject for ca in self._cas)
        if not signed and not may_have_sibling:
            raise self._file.refusal("none of its CRLs is from a trusted CA; use the current CA's CRL")


def _verified_chain(connection: Any) -> list[bytes]:
    if hasattr(connection, "get_verified_chain"):  # It is public from Python 3.13.
        return list(connection.get_verified_chain())
    return [ssl.PEM_cert_to_DER_cert(each.public_bytes()) for each in connection._sslobj.get_verified_chain()]
