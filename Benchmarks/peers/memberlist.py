# SPDX-License-Identifier: Apache-2.0
"""memberlist, in the small program beside, memberlist.go: an update is a broadcast of its user."""

import os
import pathlib
import subprocess

from cluster import Node, PipedCluster


class Memberlist(PipedCluster):
    name = "memberlist"
    packages = ("golang-github-hashicorp-memberlist-dev", "golang")
    ready = b"joined"
    joined = rb"joined (\S+)"

    @classmethod
    def prepare(cls, folder):
        cls.program = str(folder / "node")
        source = pathlib.Path(__file__).with_suffix(".go")
        # Debian's sources alone: nothing is fetched.
        environment = {**os.environ, "GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "CGO_ENABLED": "0"}
        subprocess.run(["go", "build", "-o", cls.program, str(source)], env=environment, check=True)

    def command(self, node):
        return [self.program, node.name, node.address, *([] if node is self.nodes[0] else [self.nodes[0].address])]

    def update_request(self, node: Node, text: str) -> bytes:
        return f"send {text}\n".encode()

    def store_request(self, node: Node, text: str) -> bytes:
        return f"store {text}\n".encode()

    def join_again(self, node: Node) -> None:
        self.write(node, b"join\n")

    def death_pattern(self, node: Node) -> bytes:
        return f"failed {node.name}\n".encode()
