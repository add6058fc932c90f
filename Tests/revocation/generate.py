# SPDX-License-Identifier: Apache-2.0
"""Writes the files of this folder again, with new keys. It needs the package cryptography."""

import base64
import datetime
import json
import pathlib
import textwrap

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

FOLDER = pathlib.Path(__file__).resolve().parent
PEM, DER = serialization.Encoding.PEM, serialization.Encoding.DER
START, PAST, END = (datetime.datetime(year, 1, 1, tzinfo=datetime.UTC) for year in (2020, 2021, 2120))


class Holder:
    """A key and its certificate."""

    def __init__(self, name, issuer=None, *, key=None, is_ca=True):
        self.key = key or ec.generate_private_key(ec.SECP256R1())
        self.name = x509.Name.from_rfc4514_string(f"CN={name},O=shop")
        self.serial = x509.random_serial_number()
        self.key_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key())
        issuer = issuer or self
        builder = x509.CertificateBuilder(issuer.name, self.name, self.key.public_key(), self.serial, START, END)
        builder = builder.add_extension(x509.BasicConstraints(is_ca, None), critical=True)
        builder = builder.add_extension(x509.KeyUsage(True, False, False, False, False, is_ca, is_ca, False, False), critical=True)
        builder = builder.add_extension(x509.SubjectKeyIdentifier(self.key_id.key_identifier), critical=False)
        builder = builder.add_extension(issuer.key_id, critical=False)
        if not is_ca:
            builder = builder.add_extension(x509.ExtendedKeyUsage([x509.OID_SERVER_AUTH, x509.OID_CLIENT_AUTH]), critical=False)
        self.pem = builder.sign(issuer.key, hashes.SHA256()).public_bytes(PEM)

    def crl(self, *revoked, until=END, signer=None, has_key_id=True, reason=x509.ReasonFlags.key_compromise):
        builder = x509.CertificateRevocationListBuilder().issuer_name(self.name).last_update(START).next_update(until)
        if has_key_id:
            builder = builder.add_extension(self.key_id, critical=False)
        for holder in revoked:
            entry = x509.RevokedCertificateBuilder(holder.serial, START).add_extension(x509.CRLReason(reason), critical=False)
            builder = builder.add_revoked_certificate(entry.build())
        return builder.sign((signer or self).key, hashes.SHA256()).public_bytes(DER)


def as_pem(der):
    return f"-----BEGIN X509 CRL-----\n{textwrap.fill(base64.b64encode(der).decode(), 64)}\n-----END X509 CRL-----\n"


def with_flipped_bit(der):
    """The signature comes last."""
    return der[:-1] + bytes([der[-1] ^ 1])


def main():
    ca, namesake, foreign = Holder("root"), Holder("root"), Holder("foreign")
    middle = Holder("intermediate", ca, key=rsa.generate_private_key(65537, 2048))
    node, other = Holder("node", ca, is_ca=False), Holder("other", ca, is_ca=False)
    chained = Holder("node", middle, key=node.key, is_ca=False)
    cases = [
        ("empty", "node", [ca.crl()], "accepted"),
        ("other-revoked", "node", [ca.crl(other)], "accepted"),
        ("outdated-empty", "node", [ca.crl(until=PAST)], "accepted"),
        ("suspension-ended", "node", [ca.crl(node, reason=x509.ReasonFlags.remove_from_crl)], "accepted"),
        ("serial-in-foreign-list", "node", [ca.crl(), foreign.crl(node)], "accepted"),
        ("serial-in-namesake-list", "node", [ca.crl(), namesake.crl(node, has_key_id=False)], "accepted"),
        ("intermediate-without-list", "chained", [ca.crl()], "accepted"),
        ("revoked", "node", [ca.crl(other, node)], "revoked"),
        ("revoked-in-outdated-list", "node", [ca.crl(node, until=PAST)], "revoked"),
        ("revoked-in-second-list", "node", [ca.crl(), ca.crl(node)], "revoked"),
        ("revoked-without-key-id", "node", [ca.crl(node, has_key_id=False)], "revoked"),
        ("revoked-by-intermediate", "chained", [ca.crl(), middle.crl(chained)], "revoked"),
        ("intermediate-revoked", "chained", [ca.crl(middle)], "revoked"),
        ("foreign-ca", "node", [foreign.crl()], "bad_list"),
        ("namesake-ca", "node", [namesake.crl()], "bad_list"),
        ("namesake-ca-without-key-id", "node", [namesake.crl(has_key_id=False)], "bad_list"),
        ("wrong-signature", "node", [ca.crl(signer=namesake)], "bad_list"),
        ("wrong-signature-in-second-list", "node", [ca.crl(), ca.crl(node, signer=namesake)], "bad_list"),
        ("truncated", "node", [ca.crl(node)[:-20]], "bad_list"),
        ("wrong-signature-of-intermediate", "chained", [ca.crl(), with_flipped_bit(middle.crl(chained))], "bad_list"),
        ("foreign-ca-with-intermediate", "chained", [foreign.crl()], "bad_list"),
    ]
    (FOLDER / "ca.crt").write_bytes(ca.pem)
    (FOLDER / "node.crt").write_bytes(node.pem)
    (FOLDER / "chained.crt").write_bytes(chained.pem + middle.pem)
    (FOLDER / "node.key").write_bytes(node.key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
    rows = []
    for name, certificate, lists, result in cases:
        (FOLDER / f"{name}.crl").write_text("".join(map(as_pem, lists)))
        files = {"ca": "ca.crt", "certificate": f"{certificate}.crt", "key": "node.key", "crl": f"{name}.crl"}
        rows.append(json.dumps({"name": name, **files, "result": result}))
    (FOLDER / "manifest.json").write_text("[\n" + ",\n".join(rows) + "\n]\n")


if __name__ == "__main__":
    main()
