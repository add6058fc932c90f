# SPDX-License-Identifier: Apache-2.0
"""The same tests for a client beside a node and for the stand-in of users' unit tests, so that the two cannot drift apart."""

from collections.abc import Callable

from applications import ClientScenario, ask
from members import Refusal, to_word
from scenarios.clients import FOLLOW, set_flag
from scenarios.outages import LONG_MS, offer, pick
from tables import CONVERSIONS, Conversion, wrong_conversions


class SharedTests:
    """A subclass provides `subject`, which is the application, and the methods that change and read its surroundings."""

    def test_flags_are_set_converted_and_deleted(self) -> None:
        self.set_value("checkout", Conversion("string", to_word("on"), "bool", True))
        self.subject.do(*FOLLOW)
        self.assertEqual(self.subject.followed(), (True, {"checkout"}, set()))
        self.assertEqual(self.subject.ages(), [0, 0, 0])
        self.delete_value("checkout")
        self.expect(self.subject.followed, (False, set(), set()))
        for key, row in CONVERSIONS.items():
            self.set_value(key, row)
        self.expect(self.subject.followed, (False, set(CONVERSIONS), set()))
        self.assertEqual(wrong_conversions(self.subject), [])

    def test_a_pick_selects_by_health_and_tag(self) -> None:
        self.subject.do(*FOLLOW)
        self.assertRaises(Refusal, self.subject.do, "pick")
        self.set_prices({1: "healthy", 2: "warning", 3: "failing"})
        self.expect(self.subject.followed, (False, set(), {"prices-1", "prices-2", "prices-3"}))
        self.assertEqual({pick(self.subject) for _ in range(40)}, {(1, False), (2, False)})
        self.assertEqual({pick(self.subject, "t2") for _ in range(10)}, {(2, False)})
        self.assertEqual([pick(self.subject, tag, LONG_MS) for tag in ("t3", "T1", "t")], [None] * 3)
        self.set_prices({})
        self.expect(self.subject.followed, (False, set(), set()))
        self.assertIsNone(pick(self.subject, fallback_ms=LONG_MS))

    def test_announcements_are_seen_until_they_end(self) -> None:
        self.subject.do(*FOLLOW)
        self.assertRaises(Refusal, self.subject.do, "announce", "prices", 0)
        self.subject.do("announce", "prices", 8000)
        self.expect(self.announced, [["prices-8000", "8000", "healthy"]])
        self.expect(lambda: pick(self.subject), (8000, False))
        self.subject.do("report", "failing", "no-database")
        self.expect(self.announced, [["prices-8000", "8000", "failing"]])
        self.expect(lambda: pick(self.subject), None)
        self.subject.do("withdraw")
        self.expect(self.announced, [])
        for port in (1, 2):
            self.subject.do("announce-as", "cart", port, "main")
        self.expect(self.announced, [["main", "2", "healthy"]])
        self.subject.do("close")
        self.expect(self.announced, [])


class BesideANode(SharedTests, ClientScenario):
    def setUp(self) -> None:
        super().setUp()
        self.start_node()
        self.provider = self.connect(self.node)
        self.subject = self.application()

    def expect(self, read: Callable[[], object], wanted: object) -> None:
        self.subject.until(lambda: read() == wanted, f"gives {wanted}")

    def set_value(self, key: str, row: Conversion) -> None:
        set_flag(self.node, key, row.for_node(), type=row.kind)

    def delete_value(self, key: str) -> None:
        ask(self.node, "shared_delete", group="flags", key=key)

    def set_prices(self, healths: dict[int, str]) -> None:
        for name, _, _ in self.announced():
            self.provider.ask(verb="withdraw", id=name)
        for port, health in healths.items():
            offer(self.provider, port, health)

    def announced(self) -> list[list[str]]:
        with self.connect(self.node) as client:
            stream = client.send({"verb": "services_watch"})
            latest = {}
            while (item := client.item(stream))["event"] != "synced":
                latest[item["id"]] = item
        return [[name, str(item["port"]), item["health"]] for name, item in latest.items() if item["event"] == "set"]


class OnTheStandIn(SharedTests, ClientScenario):
    def setUp(self) -> None:
        super().setUp()
        self.subject = self.application(StandIn="true")

    def expect(self, read: Callable[[], object], wanted: object) -> None:
        """A unit test never has to wait."""
        self.assertEqual(read(), wanted)

    def set_value(self, key: str, row: Conversion) -> None:
        self.subject.do("stand-in-set", "flags", key, row.kind, row.word)

    def delete_value(self, key: str) -> None:
        self.subject.do("stand-in-delete", "flags", key)

    def set_prices(self, healths: dict[int, str]) -> None:
        self.subject.do("stand-in-instances", "prices", *(f"{port}:{health}:t{port}" for port, health in healths.items()))

    def announced(self) -> list[list[str]]:
        return self.subject.do("stand-in-announced")
