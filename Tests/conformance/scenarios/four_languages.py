# SPDX-License-Identifier: Apache-2.0
"""One cluster with mutual TLS and a member of each language."""

import pathlib
import re
import subprocess

from members import LANGUAGES, ClusterCase
from scenarios.membership import tls_settings
from scenarios.monitoring import EXPIRING, assert_promtool_accepts, sample
from scenarios.values import exchange_extremes
from support import wait_until
from tls_support import Authority

DISK_KIB = 256


class FourLanguages(ClusterCase):
    def start_all(self, within=(), certificate=None, **settings):
        """Each member has the name of its language. `gofer` asks through the client socket of the Swift member."""
        self.ca = Authority(self.place.folder)
        self.socket = self.place.folder / "swift.sock"
        members = []
        for language in LANGUAGES:
            own = tls_settings(self.ca, self.ca.issue(language, **(certificate or {})))
            own |= {"ClientSocket": self.socket} if language == "swift" else {}
            members.append(self.start(language, language, members[-1] if members else None, within, **own, **settings))
        for member in members:
            for name in LANGUAGES:
                member.expect_status(name, "alive")
        return members

    def ask(self, *arguments):
        return self.place.gofer(*arguments, "--node", self.socket)

    def expect_findings(self, *codes):
        """Waits until doctor checks all four, and reports exactly these codes, each on all four."""

        def matches():
            report = self.ask("doctor", "--json").json
            found = {finding["code"]: sorted(finding["nodes"]) for finding in report["findings"]}
            return (report["checked"], report["not_checked"], found) == (4, [], dict.fromkeys(codes, sorted(LANGUAGES)))

        wait_until(matches, lambda: f"doctor finds {codes} on all four: {self.ask('doctor')}")

    def test_they_share_values_and_calls_and_notice_a_crash(self):
        members = self.start_all()
        exchange_extremes(self, members)
        for member in members:
            member.do("serve", "shop")
        for member in members:
            self.assertEqual(member.call_many("query", "x"), dict.fromkeys(LANGUAGES, f"{member.name} shop query x".encode()))
        victim = self.start("c", "victim", members[0], **tls_settings(self.ca, self.ca.issue("victim")))
        for member in members:
            member.expect_status("victim", "alive")
        victim.kill()
        for member in members:
            member.expect_event("member", "status", "victim", "dead")
            self.assertEqual({name for name, status, *_ in member.events("member", "status") if status == "dead"}, {"victim"})

    def test_doctor_and_trace_cover_all_of_a_healthy_cluster(self):
        members = self.start_all()
        self.expect_findings()
        self.assertEqual([member.problems() for member in members], [{}] * 4)
        answer = self.ask("trace")
        self.assert_exit(answer, 0)
        self.assertIn("reached 4 of 4 members", answer.output)

    def test_they_have_the_same_metric_families(self):
        # Only one end of a link measures its round trip.
        optional = "goferbroke_peer_round_trip_seconds"
        families = {}
        for member in self.start_all():
            member.until(lambda m=member: (sample(m.metrics(), "tls_links") or 0) > 0, "counts its TLS links")
            text = member.metrics()
            assert_promtool_accepts(self, text)
            self.assertEqual(sample(text, "plain_links"), 0)
            families[member.name] = {found for found in re.findall(r"(?m)^# TYPE (goferbroke_\S+) (\S+)$", text) if found[0] != optional}
        self.assertGreater(len(families["swift"]), 50)
        for language in LANGUAGES:
            self.assertEqual(families[language], families["swift"], language)

    def test_doctor_names_a_full_disk_and_an_expiring_certificate_on_each(self):
        disk = self.place.folder / "disk"
        disk.mkdir()
        # Each member has a small file system of its own at this path, and does not start without it.
        within = ["unshare", "--mount", "sh", "-c", f'mount -t tmpfs -o size={DISK_KIB}k tmpfs "$0" && exec "$@"', str(disk)]
        if subprocess.run([*within, "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("mounting a tmpfs needs root")
        members = self.start_all(within, {"validity": EXPIRING}, DataDirectory=disk / "data")
        for member in members:
            mounts = pathlib.Path(f"/proc/{member.popen.pid}/mounts").read_text()
            self.assertRegex(mounts, rf"(?m)^tmpfs {re.escape(str(disk.resolve()))} tmpfs \S*size={DISK_KIB}k")
            member.set("g", "large", bytes(2 * DISK_KIB * 1024), "bytes")
        self.expect_findings("certificate_expiring", "data_directory_full")
        answer = self.ask("doctor")
        self.assert_exit(answer, 1, "data_directory_full")
        self.assertIn("CRITICAL data_directory_full: c, go, python, swift\n", answer.output)
        for member in members:
            self.assertEqual(member.problems()["data_directory_full"].severity, "error")
            self.assertEqual(member.until(lambda m=member: m.log_levels("data_directory_full"), "logs the full disk"), ["error"])
            text = member.metrics()
            assert_promtool_accepts(self, text)
            self.assertEqual(sample(text, 'problems{code="data_directory_full",severity="error"}'), 1)
            self.assertEqual(sample(text, "storage_writes_failing"), 1)
