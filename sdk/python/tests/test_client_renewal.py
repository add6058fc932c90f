# SPDX-License-Identifier: Apache-2.0
"""Credential files that change under a running client."""

import contextlib
import os
import shutil

import goferbroke as gb
from client_support import ClientTest
from support import CLUSTER

TOKEN = "t" * 16


class Renewal(ClientTest):
    def setUp(self):
        super().setUp()
        for folder in ("old", "new"):
            for command in (f"init --cluster {CLUSTER}", "issue a", "client writer"):
                self.gofer("cert", *command.split(), "--dir", folder)
        shutil.copytree(self.home / "old", self.home / "own")
        self.own = self.home / "own"

    def start_with(self, certificate, ca, *arguments, **options):
        (self.home / "trusted").write_text("".join((self.home / folder / "ca.crt").read_text() for folder in ca.split()))
        files = f"--tls-ca trusted --tls-cert {certificate}/a.crt --tls-key {certificate}/a.key"
        return self.start("a", *files.split(), *arguments, **options)

    def restart(self, node, *arguments):
        self.kill(node)
        return self.start_with(*arguments, client_port=node.port.rpartition(":")[2])

    def tls(self, **more):
        return gb.TLS(ca_file=self.own / "ca.crt", cert_file=self.own / "writer.crt", key_file=self.own / "writer.key", **more)

    def renew(self, *names):
        for name in names:
            shutil.copy(self.home / "new" / name, self.own)

    def connect(self, client):
        client.watch("g").close()  # A stream has a new connection.

    def test_the_last_good_content_stays_with_one_warning(self):
        (self.own / "token").write_text(TOKEN)
        client = self.client(self.start_with("old", "old").port, tls=self.tls(), token_file=self.own / "token")
        for name in ("ca.crt", "writer.crt", "writer.key", "token"):
            good = (self.own / name).read_bytes()
            for bad in (None, good[: len(good) // 2]):
                with self.subTest(name=name, bad=bad), self.assertLogs("goferbroke", "WARNING") as logs:
                    (self.own / name).unlink()
                    if bad is not None:
                        (self.own / name).write_bytes(bad)
                    self.connect(client)
                    self.connect(client)
                    (self.own / name).write_bytes(good)
                    self.connect(client)
                    self.assertEqual(len(logs.output), 1)

    def test_a_mismatched_pair_does_not_hold_up_a_new_ca(self):
        node = self.start_with("new", "old new")
        client = self.client(node.port, tls=self.tls())
        self.renew("ca.crt", "writer.crt")
        with self.assertLogs("goferbroke", "WARNING"):
            self.connect(client)
        self.renew("writer.key")
        self.restart(node, "new", "new")
        self.connect(client)

    def test_a_damaged_ca_does_not_hold_up_a_new_pair(self):
        node = self.start_with("new", "new")
        self.renew("ca.crt")
        client = self.client(node.port, tls=self.tls())
        self.renew("writer.crt", "writer.key")
        (self.own / "ca.crt").write_text("-----BEGIN")
        self.connect(client)

    def test_an_unreadable_revocation_list_refuses_the_connection(self):
        file = self.own / "ca.crl"
        client = self.client(self.start_with("old", "old").port, tls=self.tls(crl_file=file))
        good = file.read_text()
        file.unlink()
        self.assertRaisesRegex(gb.SecurityError, "CRL file", self.connect, client)
        file.write_text(good[:100])
        self.assertRaisesRegex(gb.SecurityError, "CRL file", self.connect, client)
        file.write_text(good)
        self.connect(client)

    def test_a_revocation_counts_while_another_file_is_damaged(self):
        client = self.client(self.start_with("old", "old").port, tls=self.tls(crl_file=self.own / "ca.crl"))
        self.gofer("cert", "revoke", "a", "--dir", "own")
        (self.own / "ca.crt").unlink()
        self.assertRaisesRegex(gb.SecurityError, "revoked", self.connect, client)

    def test_a_relative_path_and_a_pipe_stay_usable(self):
        node = self.start_with("old", "old")
        reader, writer = os.pipe()
        self.addCleanup(os.close, reader)
        with open(writer, "w") as pipe:
            pipe.write(TOKEN)
        with contextlib.chdir(self.own):
            client = self.client(node.port, tls=self.tls(crl_file="ca.crl"), token_file=f"/dev/fd/{reader}")
        with self.assertNoLogs("goferbroke", "WARNING"):
            self.connect(client)
