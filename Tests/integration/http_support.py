# SPDX-License-Identifier: Apache-2.0
"""Talks to the HTTP server of a `gofer node` that was started with the arguments in HTTP."""

import http.client
import json

from support import PATIENCE

HTTP = ("--http", "127.0.0.1:0")
WRITER = "writer-0123456789abcdef"
READER = "reader-0123456789abcdef"


def token_arguments(place):
    """The arguments that make a node accept WRITER and READER."""
    path = place.folder / "tokens"
    path.touch(mode=0o600)
    path.write_text(f"{WRITER} read-write\n{READER} read-only\n")
    return ("--client-token-file", str(path))


def http_address(node):
    """HOST:PORT of the node's server, or https://HOST:PORT if it has TLS."""
    return node.expect(r"node started.*\bhttp=(\S+)")[1][1].strip('"')


def http_port(node):
    return int(http_address(node).rpartition(":")[2])


class Response:
    def __init__(self, response):
        self.status = response.status
        self.headers = response.headers
        self.bytes = response.read()
        self.text = self.bytes.decode("utf-8", "replace")

    @property
    def json(self):
        return json.loads(self.text)

    @property
    def events(self):
        """The elements of a finite stream, and its last answer."""
        return [json.loads(line[6:]) for line in self.text.split("\n") if line.startswith("data: ")]

    def __repr__(self):
        return f"{self.status} {self.text[:2000]}"


def send(node, path, body=None, token=None, headers=None, method=None):
    """Sends a request and returns its connection. A body makes it a POST, and is sent as JSON unless it is bytes."""
    given = {} if token is None else {"Authorization": f"Bearer {token}"}
    if body is not None:
        given["Content-Type"] = "application/json"
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
    connection = http.client.HTTPConnection(http_address(node), timeout=PATIENCE)
    connection.request(method or ("GET" if body is None else "POST"), path, body, {**given, **(headers or {})})
    return connection


def fetch(node, path, body=None, **options):
    """The whole response to one request. It takes the options of `send`."""
    connection = send(node, path, body, **options)
    try:
        return Response(connection.getresponse())
    finally:
        connection.close()
