# SPDX-License-Identifier: Apache-2.0
"""An application while all nodes restart, a provider's node is silent, or its own node is full."""

import signal

from applications import Application, ClientScenario
from members import Refusal
from scenarios.clients import FOLLOW, set_flag
from scenarios.outages import LONG_MS, offer, pick
from support import interrupt


class NodeTrouble(ClientScenario):
    # The node does most of this work, so one client is enough.
    languages = ("swift",)

    def caller_of_remote_instance(self) -> Application:
        self.start_node()
        self.remote = self.place.join("remote", self.node)
        offer(self.connect(self.remote), 1)
        application = self.application()
        application.do(*FOLLOW)
        application.expect_followed(False, set(), {"prices-1"})
        return application

    def test_a_pick_needs_no_fallback_while_all_nodes_restart(self) -> None:
        self.place.environment["GOFERBROKE_RESTART_GRACE"] = "5m"
        application = self.caller_of_remote_instance()
        self.remote.send(signal.SIGUSR2)
        self.assertEqual(interrupt(self.node, signal.SIGUSR2), 0)
        self.assertEqual(self.remote.end(), 0)
        self.assertEqual(pick(application), (1, False))

        # The caller's node is back first. The flag shows that the application has the new process's state.
        self.start_node()
        set_flag(self.node, "checkout")
        application.expect_followed(True, {"checkout"}, {"prices-1"})
        self.assertEqual(pick(application), (1, False))

        provider = self.connect(self.place.join("remote", self.node))
        offer(provider, 1)
        offer(provider, 2)
        application.expect_followed(True, {"checkout"}, {"prices-1", "prices-2"})
        self.assertEqual(pick(application, "t1"), (1, False))

    def test_the_instance_of_a_silent_node_is_a_fallback_until_the_node_is_heard(self) -> None:
        self.place.environment["GOFERBROKE_CLUSTER_SUSPICION_TIME"] = "500ms"
        self.place.environment["GOFERBROKE_CLUSTER_NODE_FAULTY_AFTER"] = "500ms"
        application = self.caller_of_remote_instance()
        self.addCleanup(self.remote.send, signal.SIGCONT)
        self.remote.send(signal.SIGSTOP)
        application.until(lambda: pick(application) is None, "has no offered instance")
        self.assertEqual(self.node.members()["remote"]["status"], "dead")
        self.assertEqual(pick(application, fallback_ms=LONG_MS), (1, True))
        self.remote.send(signal.SIGCONT)
        application.until(lambda: pick(application, fallback_ms=LONG_MS) == (1, False), "has the instance again")

    def test_a_client_of_a_full_node_is_told_why_and_gets_in_later(self) -> None:
        self.start_node("--config", self.place.file("node.conf", "MaxClients = 3\n"))
        others = [self.connect(self.node) for _ in range(3)]
        others[0].ask(verb="shared_set", group="flags", key="checkout", value="true")
        application = self.application(Timeout=500)
        application.do(*FOLLOW)
        self.assertRaisesRegex(Refusal, r"limit reached \(3\).*MaxClients", application.do, "read", "flags", "checkout")
        application.until(lambda: application.log_count("MaxClients"), "logs the reason")
        for other in others:
            other.close()
        application.expect_followed(True, {"checkout"}, set())
