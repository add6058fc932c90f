# SPDX-License-Identifier: Apache-2.0
"""Talks to Consul's HTTP API, on a node or on real Consul. GB_CONSUL_PROGRAMS names the folder with consul, traefik and prometheus."""

import contextlib
import http.client
import json
import os
import shutil

from http_support import Response
from support import PATIENCE, wait_until
from test_service_recipes import Isolated

API = ("--consul-api", "0")
OPEN_API = (*API, "--consul-anonymous-writes")
PASSING = {"TTL": "1h", "Status": "passing"}


def becomes(read, wanted):
    wait_until(lambda: read() == wanted, lambda: f"the answer is {wanted!r}, not {read()!r}")


def index_of(response):
    return int(response.headers["X-Consul-Index"])


def finish(connection):
    with contextlib.closing(connection):
        return Response(connection.getresponse())


def api_port(node):
    return int(node.expect(r"node started.* consul-api=\S*:(\d+)")[1][1])


def api_of(node, token=None):
    """The node's API, once it has synced."""
    api = Api(api_port(node), token)
    wait_until(lambda: api.call("catalog/nodes").status == 200, lambda: f"the node answers: {api.call('catalog/nodes')}")
    return api


class Api:
    def __init__(self, port, token=None):
        self.port = port
        self.token = token

    def send(self, path, method="GET", body=None, headers=None):
        """Sends a request and returns its connection."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE)
        given = ({"X-Consul-Token": self.token} if self.token else {}) | (headers or {})
        connection.request(method, f"/v1/{path}", json.dumps(body) if isinstance(body, dict | list) else body, given)
        return connection

    def call(self, path, method="GET", body=None, headers=None):
        return finish(self.send(path, method, body, headers))

    def watch(self, path, index=None, wait="10m"):
        """Sends a blocking query, by default for the next change, and returns its connection."""
        return self.send(f"{path}{'&' if '?' in path else '?'}index={index or index_of(self.call(path))}&wait={wait}")

    def must(self, path, method, body=None):
        response = self.call(path, method, body)
        assert response.status == 200, f"{method} {path}: {response}"
        return response

    def get(self, path):
        return self.must(path, "GET").json

    def put(self, path, body=None):
        self.must(path, "PUT", body)

    def delete(self, path):
        self.must(path, "DELETE")

    def register(self, name, **fields):
        self.put("agent/service/register", {"Name": name, "Port": 8000} | fields)

    def count(self, path):
        response = self.call(path)
        return 0 if response.status == 404 else len(response.json)


class ProgramCase(Isolated):
    """Runs other programs in a network namespace, where they can have their usual ports and reach nothing else."""

    def setUp(self):
        super().setUp()
        inherited = self.place.environment.items()
        self.place.environment = {k: v for k, v in inherited if not k.startswith(("CONSUL_", "TRAEFIK_")) and "_proxy" not in k.lower()}
        self.place.environment["CHECKPOINT_DISABLE"] = "1"

    def installed(self, name):
        return shutil.which(name, path=os.environ.get("GB_CONSUL_PROGRAMS", "")) or self.skipTest(f"GB_CONSUL_PROGRAMS has no {name}")

    def start_consul(self, port=8500):
        """One server named n1. It publishes the output of checks at once, instead of at a random time."""
        ports = {"http": port, "server": port + 1, "serf_lan": port + 2, "serf_wan": -1, "dns": -1, "grpc": -1}
        settings = {"node_name": "n1", "bind_addr": "127.0.0.1", "ports": ports, "log_level": "info"}
        settings |= {"disable_update_check": True, "check_update_interval": "0s", "connect": {"enabled": False}}
        path = self.place.file(f"consul-{port}.json", json.dumps(settings))
        consul = self.place.run([self.installed("consul"), "agent", "-dev", "-config-file", path])
        consul.expect("Synced node info")
        api = Api(port)
        becomes(lambda: api.count("health/node/n1"), 1)
        return api
