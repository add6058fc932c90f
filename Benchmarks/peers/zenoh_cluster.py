# SPDX-License-Identifier: Apache-2.0
"""Zenoh in peer mode, through its Python binding in zenoh_node.py: an update is a publication."""

import pathlib
import subprocess
import typing

from cluster import Cluster, Node

VERSION = "1.10.2"
ROOT = pathlib.Path(__file__).resolve().parents[2]
VENV = ROOT / ".build-peers/zenoh"


def process_of(node: Node) -> typing.Any:
    return node.process


class Zenoh(Cluster):
    name = "zenoh"
    packages = ("python3-venv",)
    ready = b"ready"
    joined = rb"joined (\S+)"

    @classmethod
    def prepare(cls, folder: pathlib.Path) -> None:
        script = '. "$1/scripts/lib.sh" && need_pip_package "$2" eclipse-zenoh "$3"'
        subprocess.run(["bash", "-c", script, "peers", str(ROOT), str(VENV), VERSION], check=True)

    @classmethod
    def version(cls) -> str:
        return f"{VERSION} (eclipse-zenoh from PyPI)"

    def command(self, node: Node) -> list[str]:
        peers = [peer.address for peer in self.nodes[: node.number - 1] if not peer.is_killed]
        return [str(VENV / "bin/python"), "-I", str(pathlib.Path(__file__).with_name("zenoh_node.py")), node.name, node.address, *peers]

    def preload(self, node: Node) -> None:
        """Starts the interpreter, which a Zenoh program in Rust or C would not need."""
        launch = super().launch
        self.expect("Python has loaded Zenoh", lambda: launch(node), lambda node: b"loaded" in node.told, [node])

    def launch(self, node: Node) -> None:
        if process_of(node) is None:
            super().launch(node)
        self.write(node, b"open\n")

    def connect(self, node: Node) -> typing.Any:
        return process_of(node).stdout

    def request_descriptor(self, node: Node) -> int:
        return int(process_of(node).stdin.fileno())

    def update_request(self, node: Node, text: str) -> bytes:
        return f"send {text}\n".encode()

    def store_request(self, node: Node, text: str) -> bytes:
        return f"store {text}\n".encode()

    def death_pattern(self, node: Node) -> bytes:
        return f"failed {node.name}\n".encode()
