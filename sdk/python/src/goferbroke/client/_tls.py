# SPDX-License-Identifier: Apache-2.0
"""The client's token and TLS context, and the check of the node's certificate."""

import contextlib
import os
import ssl
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

from .._errors import Error
from .._log import log
from .._types import TLS, Path
from ._credentials import CERTIFICATE, PRIVATE_KEY, CredentialFile, Source, Sources
from ._errors import failure
from ._revocation import Revocations
from ._wire import TOKEN_MAX

_ALPN = ["goferbroke/1"]


class Credentials:
    """What a client port may ask for. Files are read at once, and again for a new connection after they have changed."""

    def __init__(self, token: str | None, token_file: Path | None, tls: TLS | ssl.SSLContext | None) -> None:
        if token is not None and token_file is not None:
            raise failure("GB_EINVAL", "give either token or token_file")
        if not isinstance(token, str | None):
            raise TypeError(f"token must be a str, not {type(token).__name__}")
        if not isinstance(tls, TLS | ssl.SSLContext | None):
            raise TypeError(f"tls must be a goferbroke.TLS or an ssl.SSLContext, not {type(tls).__name__}")
        self._token, self._token_file, self._tls = (token or "").encode(), token_file, tls
        if len(self._token) > TOKEN_MAX:
            raise failure("GB_EINVAL", f"the token has {len(self._token)} bytes, and the limit is {TOKEN_MAX}")
        paths = [tls.cluster_key_file, tls.ca_file, tls.cert_file, tls.key_file, tls.key_password_file] if isinstance(tls, TLS) else []
        paths += [tls.crl_file] if isinstance(tls, TLS) else []
        self._paths = [path for path in (token_file, *paths) if path is not None]
        self._stamps = [_stamp(path) for path in self._paths]
        self._sources = Sources(tls if isinstance(tls, TLS) else TLS())
        self._context_class = ssl.SSLContext
        self._revocations: Revocations | None = None
        self._loaded = self._load()

    def _load(self) -> tuple[bytes, ssl.SSLContext | None]:
        token = self._token if self._token_file is None else CredentialFile("token", self._token_file).token()
        context = _context(self._tls, self._sources) if isinstance(self._tls, TLS) else self._tls
        if context is not None:
            context.set_alpn_protocols(_ALPN)
        if self._sources.crl is not None and self._sources.ca is not None:
            self._revocations = Revocations(self._sources.crl, self._sources.ca)
        return token, context

    def current(self) -> tuple[bytes, ssl.SSLContext | None]:
        stamps = [_stamp(path) for path in self._paths]
        context_class = ssl.SSLContext  # Once gevent has replaced it, earlier contexts no longer work.
        if stamps != self._stamps or context_class is not self._context_class:
            try:
                self._loaded = self._load()
            except Error as error:
                log.warning("cannot reload the client's credentials; the previous ones stay in use cause=%r", str(error))
            self._stamps = stamps
            self._context_class = context_class
        return self._loaded

    def check_node(self, connection: ssl.SSLSocket) -> None:
        """Runs after the handshake, in which OpenSSL has checked the chain and the purpose, and before the token is sent."""
        if not isinstance(self._tls, TLS) or self._sources.cluster_key is not None:
            return
        certificate: dict[str, Any] = connection.getpeercert() or {}
        if not certificate:
            raise failure("GB_ETLS", "the node sent no certificate")
        if self._revocations is not None:
            self._revocations.check(connection)
        units = {value.lower() for part in certificate["subject"] for key, value in part if key == "organizationalUnitName"}
        if units & {"read-only", "read-write"}:
            raise failure("GB_ETLS", "the peer has the certificate of a client, not of a node")
        identity, names = self._tls.identity, certificate.get("subjectAltName", ())
        if identity and not any(_matches(kind, name, identity) for kind, name in names):
            raise failure("GB_ETLS", f"the node's certificate is for {[name for _, name in names]}, not for {identity!r}")


def _stamp(path: Path) -> tuple[int, ...]:
    try:
        status = os.stat(path)
    except OSError:
        return ()
    return status.st_ino, status.st_size, status.st_ctime_ns


def _matches(kind: str, name: str, identity: str) -> bool:
    if ":" in identity:
        return kind == "URI" and name == identity
    host = identity.lower().removesuffix(".")
    if host.replace(".", "").isdigit():
        return kind == "IP Address" and name == host
    label, _, domain = host.partition(".")
    return kind == "DNS" and (name.lower() == host or bool(label and domain) and name.lower() == f"*.{domain}")


def _context(tls: TLS, sources: Sources) -> ssl.SSLContext:
    if tls.mode != "require":
        raise failure("GB_EINVAL", "a client takes no mode; leave it out of TLS(...)")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False  # Certificates of `gofer cert` have no host name.
    if sources.cluster_key is not None:
        if any((sources.ca, sources.cert, sources.key, sources.crl, tls.identity)):
            raise failure("GB_EINVAL", "give either cluster_key_file, or ca_file with the other fields")
        _use_shared_key(context, sources.cluster_key)
        return context
    if sources.ca is None or (sources.cert is None) != (sources.key is None):
        raise failure("GB_EINVAL", "TLS needs cluster_key_file or ca_file, and either both or none of cert_file and key_file")
    _trust(context, CredentialFile("CA", sources.ca))
    if sources.cert is not None and sources.key is not None:
        _use_certificate(context, sources.cert, sources.key, sources.key_password)
    return context


def _use_shared_key(context: ssl.SSLContext, source: Source) -> None:
    identity_and_key = CredentialFile("shared key", source).shared_key()
    set_callback = getattr(context, "set_psk_client_callback", None)
    if set_callback is None or not getattr(ssl, "HAS_PSK", False):
        needs = f"a shared key needs Python 3.13 or later with ssl.HAS_PSK, and this is {sys.version.split()[0]}"
        raise failure("GB_ETLS", f"{needs}; use the node's Unix socket, a token or a certificate")
    # The context still requires a certificate and trusts no CA, so it refuses a peer that ignores the key.
    set_callback(lambda _hint: identity_and_key)


def _trust(context: ssl.SSLContext, file: CredentialFile) -> None:
    """Has chains checked up to the highest CA in the file, with that CA's name constraints and expiry.

    OpenSSL either insists on a self-signed root, or stops at the first trusted CA. So if a highest CA is not self-signed,
    only the highest ones are trusted, and the node must send those below.
    """
    certificates = [block.der for block in file.blocks(CERTIFICATE)]
    reader = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        reader.load_verify_locations(cadata=b"".join(certificates))
        described = zip(reader.get_ca_certs(binary_form=True), reader.get_ca_certs(), strict=True)
        names = {der: (str(fields["subject"]).lower(), str(fields["issuer"]).lower()) for der, fields in described}
        subjects = {subject for subject, _ in names.values()}
        if any(issuer not in subjects for _, issuer in names.values()):
            context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
            certificates = [der for der, (subject, issuer) in names.items() if subject == issuer or issuer not in subjects]
        context.load_verify_locations(cadata=b"".join(certificates))
    except ssl.SSLError as error:
        raise file.refusal("a certificate is damaged; copy or export it again as PEM") from error


def _use_certificate(context: ssl.SSLContext, certificate: Source, key: Source, key_password: Source | None) -> None:
    certificate_file = CredentialFile("certificate", certificate)
    chain = certificate_file.blocks(CERTIFICATE)
    key_file = CredentialFile("private key", key)
    keys = key_file.blocks(PRIVATE_KEY)
    if len(keys) > 1:
        raise key_file.refusal("it has a second private key; keep only the certificate's key")

    def password() -> bytes:  # Without this, OpenSSL would ask on the terminal.
        if key_password is None:
            raise key_file.refusal("the key is encrypted; give key_password_file")
        return CredentialFile("key password", key_password).password()

    try:
        with _as_file("".join(block.pem() for block in chain + keys)) as path:
            context.load_cert_chain(path, password=password)
    except (OSError, ValueError) as error:
        raise key_file.refusal(f"cannot use it with the {certificate_file.name}; check the pair and any password: {error}") from error


@contextlib.contextmanager
def _as_file(text: str) -> Iterator[str]:
    """The ssl module reads keys only from files. On Linux this one is in memory, so that the key never reaches a disk."""
    in_memory = hasattr(os, "memfd_create") and os.path.isdir("/proc/self/fd")
    with open(os.memfd_create("goferbroke"), "wb") if in_memory else tempfile.NamedTemporaryFile("wb") as file:
        file.write(text.encode())
        file.flush()
        yield f"/proc/self/fd/{file.fileno()}" if in_memory else file.name
