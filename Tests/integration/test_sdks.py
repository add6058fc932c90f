# SPDX-License-Identifier: Apache-2.0
"""One cluster with mutual TLS and a member each in Swift, C, Go and Python.

The Swift member is `gofer node`. The others are the programs in members/, which take NAME SEED CA CERTIFICATE KEY. Each of them

- sets two extreme values of every type, in the groups "low" and "high", with the type's name as the key, and prints "ready";
- answers the query "read" with the values of the member that the payload names, as lines of `describe`;
- prints "dead NAME" when it considers a member dead.

scripts/test builds the programs, and names them in C_MEMBER, GO_MEMBER and SDK_PYTHON (an interpreter that has the package).
"""

import base64
import os
import sys
import unittest

from client import Client, StreamClient
from support import ROOT, Place, wait_until
from tls_support import request, security

LANGUAGES = ("swift", "c", "go", "python")
# A second C member, which a test kills.
VICTIM = "victim"


def values_of(name):
    """The values that a member sets, by group and type."""
    extremes = {
        "string": ("", f"{name} é🐹"),
        "bytes": (b"", b"\x00\xff\x80\x00"),
        "float64": (-5e-324, sys.float_info.max),
        "bool": (False, True),
        "int": (-(2**63), 2**63 - 1),
    }
    for bits in (8, 16, 32, 64):
        extremes[f"int{bits}"] = (-(2 ** (bits - 1)), 2 ** (bits - 1) - 1)
        extremes[f"uint{bits}"] = (0, 2**bits - 1)
    return {(group, kind): value for kind, pair in extremes.items() for group, value in zip(("low", "high"), pair, strict=True)}


def describe(group, kind, value):
    if kind in ("string", "bytes"):
        text = (value.encode() if kind == "string" else value).hex()
    else:
        text = f"{value:.17g}" if kind == "float64" else str(value).lower()
    return f"{group} {kind} {text}"


def expected_lines(name):
    return sorted(describe(group, kind, value) for (group, kind), value in values_of(name).items())


class FourLanguageCluster(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.place = Place()
        cls.addClassCleanup(cls.place.close)
        cls.cert("init", "--cluster", "test")
        ca, certificate, key = cls.issue("swift")
        cls.swift = cls.place.found("swift", "--tls-ca", ca, "--tls-cert", certificate, "--tls-key", key)
        for (group, kind), value in values_of("swift").items():
            field = {"base64": base64.b64encode(value).decode()} if kind == "bytes" else value
            answer = request(cls.swift, "set", group=group, key=kind, type=kind, value=field)
            assert "error" not in answer, answer
        commands = {
            "c": [os.environ["C_MEMBER"]],
            "go": [os.environ["GO_MEMBER"]],
            "python": [os.environ["SDK_PYTHON"], str(ROOT / "Tests/integration/members/member.py")],
            VICTIM: [os.environ["C_MEMBER"]],
        }
        cls.programs = {name: cls.place.run([*command, name, cls.swift.address, *cls.issue(name)]) for name, command in commands.items()}
        for name, program in cls.programs.items():
            program.expect("^ready$")
            wait_until(lambda n=name: cls.swift.status_of(n) == "alive", lambda n=name, p=program: f"{n} has joined:\n{p.text}")

    @classmethod
    def cert(cls, *arguments):
        answer = cls.place.gofer("cert", *arguments)
        assert answer.code == 0, answer

    @classmethod
    def issue(cls, name):
        """Returns the paths of the CA, a new certificate and its key."""
        cls.cert("issue", name)
        return [str(cls.place.folder / "gofer-ca" / file) for file in ("ca.crt", f"{name}.crt", f"{name}.key")]

    def read_in_swift(self, owner):
        """Yields the lines of `describe`, and checks the type that the owner gave each value."""
        with Client(self.swift.socket) as client:
            for group, key in values_of(owner):
                found = client.ask(verb="get", node=owner, group=group, key=key)
                if "error" not in found:
                    self.assertEqual(found["type"], key)
                    yield describe(group, key, base64.b64decode(found["value"]["base64"]) if key == "bytes" else found["value"])

    def query(self, owner):
        """Asks all four members in one query what they know of `owner`, and returns each one's sorted lines or its failure."""
        with StreamClient(self.swift.socket) as server, StreamClient(self.swift.socket) as caller:
            calls = server.send({"verb": "serve", "name": "read"})
            self.assertEqual(server.item(calls)["event"], "started")
            answers = caller.send({"verb": "query", "name": "read", "payload": owner, "nodes": LANGUAGES, "timeout_ms": 15000})
            call = server.item(calls)
            server.ask(verb="answer", call=call["call"], payload="\n".join(self.read_in_swift(call["payload"])))
            items = [caller.item(answers) for _ in LANGUAGES]
            # This waits until the name is free for the next query.
            server.cancel(calls)
            server.answer(calls)
        return {item["node"]: sorted(item["payload"].splitlines()) if item["event"] == "answer" else item for item in items}

    def wait_for_values(self, owner):
        expected = dict.fromkeys(LANGUAGES, expected_lines(owner))
        wait_until(lambda: self.query(owner) == expected, lambda: f"all answer {expected_lines(owner)}: {self.query(owner)}")


class FourLanguageTests(FourLanguageCluster):
    def test_each_answers_a_query_with_every_value_type_of_the_others(self):
        self.assertEqual(len(values_of("c")), 2 * 13)
        for owner in LANGUAGES:
            self.wait_for_values(owner)

    def test_all_links_use_certificates(self):
        state = security(self.swift)
        self.assertEqual((state["mode"], state["proof"], state["plain_links"]), ("require", "ca", 0))
        self.assertGreater(state["tls_links"], 0)

    def test_each_notices_a_killed_member(self):
        self.wait_for_values(VICTIM)
        self.programs[VICTIM].kill()
        wait_until(lambda: self.swift.status_of(VICTIM) == "dead", lambda: f"swift considers it dead:\n{self.swift.text}")
        for name in ("c", "go", "python"):
            self.programs[name].expect(f"^dead {VICTIM}$")
            self.assertIsNone(self.programs[name].find(f"^dead (?!{VICTIM}$)"), self.programs[name].text)


class ClusterConfigurationTests(FourLanguageCluster):
    def configure(self, **settings):
        for key, value in settings.items():
            answer = request(self.swift, "config_set", key=f"Cluster.{key}", value=value)
            self.assertNotIn("error", answer)

    def accusers_of_victim(self):
        return next(member for member in request(self.swift, "members")["members"] if member["name"] == VICTIM).get("accusers", 0)

    def test_the_detectors_of_c_go_and_python_follow_changed_settings(self):
        self.configure(FastCrashDetection="false", SuspicionTime="1h")
        # The queries follow the changes on each link.
        self.wait_for_values(VICTIM)
        self.programs[VICTIM].kill()
        wait_until(lambda: self.accusers_of_victim() == len(LANGUAGES), "all have reported the victim")
        self.wait_for_values("swift")
        for name in ("c", "go", "python"):
            self.assertIsNone(self.programs[name].find("^dead"), f"{name} still detects crashes fast")
        self.configure(SuspicionTime="100ms", NodeFaultyAfter="200ms")
        for name in ("c", "go", "python"):
            self.programs[name].expect(f"^dead {VICTIM}$")
