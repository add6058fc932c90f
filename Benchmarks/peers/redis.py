# SPDX-License-Identifier: Apache-2.0
"""Redis Cluster: an update is a message published on one node, heard by a subscriber of each other."""

import socket
import subprocess

from cluster import Cluster, Node


class Redis(Cluster):
    name = "redis"
    has_state = False  # a key lives on one shard
    packages = ("redis-server",)
    service = "redis-server"
    ready = b"Ready to accept connections"

    def command(self, node):
        door = ["--unixsocket", str(node.folder / "socket")]
        place = ["--cluster-announce-ip", node.address, "--dir", str(node.folder)]
        return ["redis-server", "--bind", node.address, "--cluster-enabled", "yes", *place, *door]

    def introduce(self):
        addresses = [node.address + ":6379" for node in self.nodes]
        for node in self.nodes:
            while not (node.folder / "socket").exists():
                self.listen(0.1)
        words = ["redis-cli", "--cluster", "create", *addresses, "--cluster-yes"]
        subprocess.run(words, stdout=subprocess.DEVNULL, check=True, timeout=120)

    def is_complete(self, node):
        return b"Cluster state changed: ok" in node.told

    def connect(self, node):
        link = socket.socket(socket.AF_UNIX)
        link.connect(str(node.folder / "socket"))
        link.sendall(b"CLUSTER MYID\r\n")
        node.id = link.recv(100).split()[1]
        # The newer protocol lets a subscriber publish as well.
        link.sendall(b"HELLO 3\r\nSUBSCRIBE updates\r\n")
        return link

    def update_request(self, node: Node, text: str) -> bytes:
        return f"PUBLISH updates {text}\r\n".encode()

    def death_pattern(self, node: Node) -> bytes:
        return b"(?:about|Marking node) " + node.id
