# SPDX-License-Identifier: Apache-2.0
"""Verifies the signature of a revocation list. The ssl module has no call for that, but the OpenSSL that it has loaded does."""

import contextlib
import functools
import sys
from typing import Any


@functools.cache
def _openssl() -> Any:
    """None if this Python has no ctypes, or hides OpenSSL's functions."""
    try:
        import ctypes  # noqa: PLC0415

        pointer = ctypes.c_void_p
        decoder = [pointer, ctypes.POINTER(ctypes.c_char_p), ctypes.c_long]
        library: Any = ctypes.CDLL(getattr(sys.modules["_ssl"], "__file__", None))
        for function, result, arguments in (
            (library.d2i_X509, pointer, decoder),
            (library.d2i_X509_CRL, pointer, decoder),
            (library.X509_get0_pubkey, pointer, [pointer]),
            (library.X509_CRL_verify, ctypes.c_int, [pointer, pointer]),
            (library.X509_free, None, [pointer]),
            (library.X509_CRL_free, None, [pointer]),
            (library.ERR_clear_error, None, []),
        ):
            function.restype = result
            function.argtypes = arguments
    except (ImportError, OSError, AttributeError):
        return None
    return library


def can_verify() -> bool:
    return _openssl() is not None


def is_signed_by(list_der: bytes, ca_der: bytes) -> bool:
    """Needs can_verify()."""
    openssl = _openssl()
    cursor = sys.modules["ctypes"].c_char_p
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(openssl.ERR_clear_error)  # The ssl module would take a remaining error for its own.
        crl = openssl.d2i_X509_CRL(None, cursor(list_der), len(list_der))
        cleanup.callback(openssl.X509_CRL_free, crl)
        ca = openssl.d2i_X509(None, cursor(ca_der), len(ca_der))
        cleanup.callback(openssl.X509_free, ca)
        if crl is None or ca is None:
            return False
        key = openssl.X509_get0_pubkey(ca)
        is_valid = key is not None and openssl.X509_CRL_verify(crl, key) == 1
    return is_valid
