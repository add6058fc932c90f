# SPDX-License-Identifier: Apache-2.0
"""The clients that run during a migration from Consul. They know only the ports 8500 and 8600, and never restart."""

import contextlib
import http.client
import json
import socket
import threading
from collections.abc import Callable
from typing import Any

from consul_support import Api
from dns_support import framed, query, summary
from support import PATIENCE
from test_consul_programs import fetch

MANAGEMENT_TOKEN = "7c1f0a52-93be-4d68-b1a4-5e20c8d7f639"
APPLICATION_TOKEN = "e48b6d17-2c05-4fa9-8d73-0b9a1c6e52f4"
TAGS = ["traefik.enable=true", "traefik.http.routers.web.rule=Host(`web.example.com`)"]
# Each of the three hosts has these instances.
PORTS = {"json-file": 8001, "hcl-file": 8002, "ttl-program": 8003, "http-program": 8004}
INSTANCE_COUNT = 3 * len(PORTS)
WEB_SERVERS = """
import http.server, sys, threading

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(str(self.connection.getsockname()).encode())

for port in sys.argv[1:]:
    threading.Thread(target=http.server.ThreadingHTTPServer(("", int(port)), Handler).serve_forever).start()
print("listening", flush=True)
threading.Event().wait()
"""


class Repeater:
    """Repeats an action in the caller's network namespace, and keeps its failures."""

    def __init__(self, action: Callable[[], None], pause: float) -> None:
        self.name = action.__name__
        self.count = 0
        self.failures: list[str] = []
        self.is_over = threading.Event()
        self.thread = threading.Thread(target=self._run, args=(action, pause), daemon=True)
        self.thread.start()

    def _run(self, action: Callable[[], None], pause: float) -> None:
        while not self.is_over.wait(pause):
            try:
                action()
            except (AssertionError, OSError, http.client.HTTPException) as error:
                self.failures.append(f"{self.name}: {error!r}")
            self.count += 1

    def stop(self) -> None:
        self.is_over.set()
        self.thread.join()


class Clients:
    """The programs of one host."""

    def __init__(self, host: int) -> None:
        self.prefix = f"app/{host}/"
        self.api = Api(8500, APPLICATION_TOKEN)
        self.keys: dict[str, str] = {}
        self.write_count = 0
        self.backends: set[str] = set()
        # These two stay open, so a redirect of new connections alone would leave them on the former side.
        self.reporter = http.client.HTTPConnection("127.0.0.1", 8500, timeout=PATIENCE)
        self.resolver = socket.socket(type=socket.SOCK_DGRAM)
        self.resolver.settimeout(5)
        self.resolver.connect(("127.0.0.1", 8600))

    def close(self) -> None:
        self.reporter.close()
        self.resolver.close()

    def register(self, api: Api) -> None:
        checks: dict[str, Any] = {"ttl-program": {"TTL": "8s"}, "http-program": {"HTTP": "http://127.0.0.1:8004/", "Interval": "2s"}}
        for name, check in checks.items():
            api.register("web", ID=name, Port=PORTS[name], Tags=TAGS, Meta={"version": "1"}, Check=check | {"Status": "passing"})

    def report(self) -> None:
        for name in ("ttl-program", "hcl-file"):
            try:
                self._report(name)
            except ConnectionError:
                # HTTP libraries also reconnect when the server has closed an idle connection.
                self._report(name)

    def _report(self, name: str) -> None:
        with contextlib.ExitStack() as on_failure:
            on_failure.callback(self.reporter.close)
            self.reporter.request("PUT", f"/v1/agent/check/pass/service:{name}", headers={"X-Consul-Token": APPLICATION_TOKEN})
            response = self.reporter.getresponse()
            text = response.read()
            assert response.status == 200, text
            on_failure.pop_all()

    def write_keys(self) -> None:
        """Adds a key, changes one that changes all the time, and changes or deletes an old one for the last time."""
        self.write_count += 1
        old = f"{self.prefix}{self.write_count // 2}"
        for key in (f"{self.prefix}{self.write_count}", f"{self.prefix}busy"):
            self._put(key)
        if self.write_count % 4 == 0:
            self.api.delete(f"kv/{old}")
            self.keys.pop(old, None)
        elif self.write_count % 4 == 2:
            self._put(old)

    def _put(self, key: str) -> None:
        self.api.put(f"kv/{key}", str(self.write_count))
        self.keys[key] = str(self.write_count)

    def read_http(self) -> None:
        found = [(entry["Node"]["Node"], entry["Service"]["ID"]) for entry in self.api.get("health/service/web?passing")]
        assert len(found) == INSTANCE_COUNT, f"{len(found)} instances: {json.dumps(found)}"

    def read_dns(self) -> None:
        self.resolver.send(query("web.service.consul"))
        answer = summary(self.resolver.recv(4096))
        assert answer == (1, 0, 3), f"A over UDP: {answer}"
        with socket.create_connection(("127.0.0.1", 8600), PATIENCE) as connection:
            connection.sendall(framed(query("web.service.dc1.consul", kind=33)))
            answer = summary(connection.recv(65536)[2:])
        assert answer == (1, 0, INSTANCE_COUNT), f"SRV over TCP: {answer}"

    def request(self) -> None:
        for name in ("web", "old"):
            response = fetch(8080, host=f"{name}.example.com")
            assert response.status == 200, f"{name}: status {response.status}"
            self.backends.add(response.text)
