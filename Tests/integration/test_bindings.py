# SPDX-License-Identifier: Apache-2.0
"""The installed binding.h, the examples that use it, and the members in the manual.

BINDINGS is the folder in which scripts/stages/languages.sh has installed the library and built the examples.
"""

import os
import pathlib
import re
import signal
import struct
import subprocess
import sys
import unittest

from recipes import recipes_of
from support import CLUSTER, ROOT, Case, wait_until

BINDINGS = pathlib.Path(os.environ.get("BINDINGS", ""))
needs_bindings = unittest.skipUnless("BINDINGS" in os.environ, "BINDINGS is not set")


class MemberCase(Case):
    command = ()

    def setUp(self):
        super().setUp()
        self.key = str(self.place.folder / "cluster.key")
        self.assert_exit(self.place.gofer("keygen", "--out", self.key), 0)

    def found(self):
        return self.place.found("seed", "--cluster-key-file", self.key)

    def launch(self, name, *settings):
        common = ["Name", name, "ClusterName", CLUSTER, "Host", "127.0.0.1", "Port", "0", "TLS.ClusterKeyFile", self.key]
        return self.place.run([*map(str, self.command), *common, *settings])

    def assert_leaves(self, member, seed, name):
        member.send(signal.SIGTERM)
        self.assertEqual(member.end(), 0, member.text)
        wait_until(lambda: seed.status_of(name) == "left", f"{name} has left")


class ExampleTests:
    """What every example does. Examples/README.md describes it."""

    def test_it_joins_with_tls_watches_answers_and_leaves(self):
        seed = self.found()
        self.assert_exit(seed.ask("set", "in", "early", "grüß"), 0)
        member = self.launch("m", "Seeds", seed.address)
        member.expect(r"^seed is alive$")
        wait_until(lambda: seed.ask("get", "m", "out", "early").output == "grüß\n", "a value from before the join is copied")

        def copy():
            answer = seed.ask("get", "m", "out", "number", "--json")
            return (answer.json["type"], answer.json["value"]) if answer.code == 0 else None

        self.assert_exit(seed.ask("set", "in", "number", "-300", "--type", "int16"), 0)
        wait_until(lambda: copy() == ("int16", -300), "a number is copied with its type")
        self.assert_exit(seed.ask("delete", "in", "number"), 0)
        wait_until(lambda: copy() is None, "a deletion is copied")

        self.assertEqual(seed.ask("request", "m", "greet", "Zoë").output.strip(), "hello, Zoë")
        self.assert_exit(seed.ask("shared", "set", "flags", "sale", "true"), 0)
        wait_until(lambda: "hello, Zoë; the sale is on" in seed.ask("request", "m", "greet", "Zoë").output, "it reads the flag")

        other = self.launch("other", "Seeds", seed.address)
        member.expect(r"^other says: hello, \w")
        other.expect(r"^m says: hello, \w")

        # The seed serves no such topic.
        self.assert_exit(seed.ask("set", "app", "language", "Swift"), 0)
        member.expect("no handler")
        self.assert_leaves(member, seed, "m")
        other.expect(r"^m is left$")

    def test_it_reports_a_wrong_setting(self):
        member = self.launch("m", "Prot", "1")
        self.assertEqual(member.end(), 1)
        self.assertIn('"Prot"', member.text)

    def test_it_stops_when_the_cluster_rejects_it(self):
        member = self.launch("m", "Seeds", self.found().address, "ClusterName", "another")
        self.assertEqual(member.end(), 1)
        self.assertIn("stopped: ", member.text)

    def test_it_leaves_before_it_has_joined(self):
        gone = self.found()
        gone.kill()
        member = self.launch("m", "Seeds", gone.address)
        member.expect("^cannot join yet: ")
        member.send(signal.SIGTERM)
        self.assertEqual(member.end(), 0, member.text)


@needs_bindings
class LuaJITTests(ExampleTests, MemberCase):
    command = ("luajit", BINDINGS / "luajit/member.lua")


@needs_bindings
class InspectionTests(MemberCase):
    command = LuaJITTests.command

    def test_a_visiting_gofer_node_takes_no_shards_and_leaves_no_problem(self):
        # The members need a known port, and this finds a free one.
        gone = self.found()
        gone.kill()
        gone.end()
        first = self.launch("m1", "Port", str(gone.port))
        first.expect(r"^m1 is alive$")
        members = [first, self.launch("m2", "Seeds", gone.address)]
        first.expect(r"^m2 is alive$")
        inspector = self.place.join("inspector", gone, arguments=["--tag", "weight=0", "--cluster-key-file", self.key])
        self.assert_exit(inspector.ask("wait", "--synced", "--members", "3"), 0)
        self.assertIn("inspector 0,", inspector.ask("shards").output)
        self.assert_exit(inspector.ask("doctor"), 0)
        self.assert_exit(inspector.ask("leave"), 0)
        for member in members:
            member.expect(r"^inspector is left$")
            self.assertNotIn("problem ", member.text)


@needs_bindings
class CppTests(ExampleTests, MemberCase):
    command = (BINDINGS / "cpp/build/member",)


@needs_bindings
class RustTests(ExampleTests, MemberCase):
    command = (BINDINGS / "rust/target/debug/member",)


@needs_bindings
class NodeTests(ExampleTests, MemberCase):
    command = ("node", BINDINGS / "node/member.js")

    def test_a_worker_that_is_terminated_leaves(self):
        seed = self.found()
        host = """
            const { Worker } = require("worker_threads");
            const worker = new Worker(process.argv[2], { argv: process.argv.slice(3) });
            process.on("SIGTERM", () => worker.terminate());"""
        self.command = ("node", self.place.file("host.js", host), BINDINGS / "node/member.js")
        member = self.launch("m", "Seeds", seed.address)
        member.expect(r"^seed is alive$")
        self.assert_leaves(member, seed, "m")


@needs_bindings
class PageTests(MemberCase):
    def setUp(self):
        super().setUp()
        [program] = re.findall(r"^```php\n(.*?)^```$", (ROOT / "docs/reference/BINDING-HEADER.md").read_text(), re.M | re.S)
        self.command = ("php", self.place.file("member.php", program))

    def test_the_first_member_watches_answers_and_leaves(self):
        seed = self.found()
        member = self.launch("m", "Seeds", seed.address)
        self.assert_exit(seed.ask("shared", "set", "flags", "sale", "on"), 0)
        member.expect(r"^sale: true$")
        self.assertEqual(seed.ask("request", "m", "greet", "Ada").output.strip(), "hello, Ada")
        self.assert_leaves(member, seed, "m")


class RustPageTests(PageTests):
    def setUp(self):
        super().setUp()
        package = self.place.folder / "member"
        subprocess.run(["cargo", "new", "--quiet", "--edition", "2021", package], check=True)
        recipes = recipes_of("docs/build/OTHER-LANGUAGES.md")
        for name in ("build.rs", "src/gb.rs", "src/main.rs"):
            (package / name).write_text(recipes[name])
        subprocess.run(["cargo", "rustc", "--quiet", "--offline", "--", "-D", "warnings"], cwd=package, check=True)
        self.command = (str(package / "target/debug/member"),)


@needs_bindings
class CffiTests(Case):
    def setUp(self):
        import cffi

        super().setUp()
        self.ffi = cffi.FFI()
        self.ffi.cdef((BINDINGS / "installed/include/goferbroke/binding.h").read_text())
        self.gb = self.ffi.dlopen("libgoferbroke.so.0.1")

    def start_node(self):
        config, node = self.gb.gb_config_new(), self.ffi.new("gb_node **")
        self.gb.gb_config_set(config, b"Port", b"0", self.ffi.NULL)
        self.assertEqual(self.gb.gb_node_start(config, node, self.ffi.NULL), 0)
        self.gb.gb_config_free(config)
        self.addCleanup(self.gb.gb_node_stop, node[0], self.ffi.NULL)
        return node[0]

    def read(self, node, wanted):
        name, out = {"bool": ("bool", "bool *"), "int": ("int", "int64_t *"), "float64": ("double", "double *"),
                     "string": ("string", "char[64]")}[wanted]
        out = self.ffi.new(out)
        capacity = (64, self.ffi.NULL) if wanted == "string" else ()
        err = getattr(self.gb, f"gb_node_get_shared_as_{name}")(node, b"flags", b"key", out, *capacity)
        if err != self.gb.GB_OK:
            self.assertEqual(err, self.gb.GB_ETYPE)
            return None
        return self.ffi.string(out).decode() if wanted == "string" else out[0]

    def test_the_library_exports_every_function(self):
        for name in dir(self.gb):
            getattr(self.gb, name)

    def test_reads_convert_as_in_the_clients(self):
        sys.path.insert(0, str(ROOT / "Tests/conformance"))
        from members import value_of
        from tables import CONVERSIONS

        node = self.start_node()
        formats = {"bool": "?", "int": ">q", "int8": "b", "uint8": "B", "uint64": ">Q"}
        # C has no read that converts to bytes.
        for kind, word, wanted, result in (row for row in CONVERSIONS.values() if row.default_kind != "bytes"):
            value = value_of(kind, word)
            with self.subTest(kind=kind, value=value, wanted=wanted):
                if kind == "string":
                    data = value.encode()
                elif kind == "bytes":
                    data = value
                elif kind == "float64":
                    data = struct.pack(">d", value)
                else:
                    data = struct.pack(formats[kind], value)
                number = getattr(self.gb, f"GB_VALUE_{kind.upper()}")
                self.assertEqual(self.gb.gb_node_set_shared_value(node, b"flags", b"key", 3, number, data, len(data), 0), 0)
                self.assertEqual(self.read(node, wanted), result)
