# SPDX-License-Identifier: Apache-2.0
"""The checks that an announcement carries, against real ports."""

import http.server
import signal
import socket
import threading

import network
from client import StreamClient
from support import Case, interrupt, wait_until

TCP = {"kind": "tcp"}
HEALTH = {"kind": "http", "path": "/health"}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_error(self.server.status if self.path == "/health" else 404, explain="secret")

    def log_message(self, *_):
        pass


class AnnouncedCheckTests(Case):
    def setUp(self):
        super().setUp()
        self.start()

    def start(self, *arguments, name="n1"):
        self.node = self.place.found(name, "--log-level", "debug", *arguments)
        self.client = self.enterContext(StreamClient(self.node.socket))

    def listen(self, host="127.0.0.1", port=0, backlog=128):
        listener = self.enterContext(socket.create_server((host, port), backlog=backlog))
        self.port = listener.getsockname()[1]
        return listener

    def announce(self, *checks, **fields):
        instance = {"service": "cart", "id": "cart", "port": self.port, **fields}
        return self.client.ask(verb="announce", instance=instance, checks=checks, lease_ms=600_000)

    def instances(self):
        return self.node.ask("services", "--json").json["services"]

    def wait_for(self, health):
        wait_until(lambda: self.instances()[0]["health"] == health, f"the instance is {health}")

    def test_a_closed_port_is_withdrawn_also_through_a_restart_of_the_node(self):
        with self.listen():
            self.assertEqual(self.announce(TCP), {"id": "cart"})
            self.assertEqual(self.instances()[0]["health"], "healthy")
        self.wait_for("failing")
        interrupt(self.node, signal.SIGUSR2)
        self.start()
        self.assertEqual(self.announce(TCP), {"id": "cart"})
        self.assertIn("connection refused", self.instances()[0]["output"])
        self.listen(port=self.port)
        self.wait_for("healthy")

    def test_a_full_backlog_withdraws_nothing(self):
        self.listen(backlog=0)
        self.announce(TCP)
        wait_until(lambda: self.node.text.count("passed=false") >= 3, "three checks have timed out")
        self.assertEqual(self.instances()[0]["health"], "healthy")

    def test_a_health_path_decides_and_its_body_stays_private(self):
        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Handler))
        server.status = 503
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        self.port = server.server_port
        self.announce(TCP, HEALTH)
        self.wait_for("failing")
        self.assertEqual(self.instances()[0]["output"], "HTTP status 503")
        server.status = 200
        self.wait_for("healthy")
        # After a crash of the node, "starting" would end the fallback of its callers.
        self.node.kill()
        self.start()
        self.announce(TCP, HEALTH)
        self.node.expect("service is healthy")
        self.assertNotIn("service is starting", self.node.text)

    def test_a_server_that_the_node_cannot_reach_is_refused(self):
        self.listen("127.0.0.2")
        for fields in ({}, {"address": "127.0.0.3"}):
            self.assertEqual(self.announce(TCP, **fields)["error"]["code"], "check_refused")
        self.assertEqual(self.instances(), [])
        self.assertEqual(self.announce(TCP, address="127.0.0.2"), {"id": "cart"})

    def test_a_check_can_name_no_other_target(self):
        self.listen()
        paths = ("health", "/a b", "/a\r\nHost: b", "/" + "a" * 1024, f"http://127.0.0.2:{self.port}/")
        cases = [[HEALTH | {"path": path}] for path in paths]
        cases += [[HEALTH | extra] for extra in ({"host": "127.0.0.2"}, {"port": self.port}, {"method": "POST"}, {"kind": "exec"})]
        cases += [[{"kind": "http"}], [TCP | {"path": "/"}], [TCP, TCP], [HEALTH, HEALTH | {"kind": "https"}], ["tcp"]]
        for checks in cases:
            self.assertEqual(self.announce(*checks)["error"]["code"], "bad_request", checks)
        self.assertEqual(self.instances(), [])

    def test_another_host_needs_its_network_to_be_listed(self):
        if reason := network.obstacle():
            self.skipTest(reason)
        hosts = network.Network(2)
        self.addCleanup(hosts.close)
        other = hosts.address(2)
        with hosts.entered(2):
            listener = self.listen(other)
        self.enterContext(hosts.entered(1))
        self.start(name="strict")
        self.assertIn("--consul-check-network", self.announce(TCP, address=other)["error"]["message"])
        listener.setblocking(False)
        self.assertRaises(BlockingIOError, listener.accept)

        self.start("--consul-check-network", f"{other}/32", name="open")
        self.assertEqual(self.announce(TCP, address=other), {"id": "cart"})
        interrupt(self.node, signal.SIGUSR2)
        self.start(name="open")
        self.assertEqual(self.announce(TCP, address=other)["error"]["code"], "check_refused")

    def test_another_program_on_loopback_does_not_stand_in_for_the_server(self):
        self.node = self.place.join("n2", self.node, host="127.0.0.2")
        self.client = self.enterContext(StreamClient(self.node.socket))
        self.listen()
        with self.listen("127.0.0.2", self.port):
            self.assertEqual(self.announce(TCP), {"id": "cart"})
        self.wait_for("failing")
