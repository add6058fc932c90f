# SPDX-License-Identifier: Apache-2.0
"""Problems, statistics, metrics, and the answers to `gofer doctor`, `gofer reachability` and `gofer trace`."""

import re
import socket
import subprocess
import time

from members import Scenario
from scenarios.membership import tls_settings
from support import PATIENCE, wait_until
from tls_support import Authority, replace

# Nine tenths of such a certificate's lifetime are over.
EXPIRING = (-36_000, 3_600)


def assert_promtool_accepts(case, text):
    done = subprocess.run(["promtool", "check", "metrics"], input=text, capture_output=True, text=True, timeout=PATIENCE, check=False)
    case.assertEqual((done.returncode, done.stdout + done.stderr), (0, ""))


def sample(text, series):
    found = re.search(rf"(?m)^goferbroke_{re.escape(series)} (\S+)$", text)
    return found and float(found[1])


class Problems(Scenario):
    feature = "problems"

    def test_a_problem_is_listed_while_it_lasts_and_logged_when_it_begins_and_ends(self):
        code = "certificate_expiring"
        ca = Authority(self.place.folder)
        old, new = ca.issue("subject", validity=EXPIRING), ca.issue("subject")
        begin = time.time()
        subject = self.subject(**tls_settings(ca, old))
        problem = subject.expect_problem(code)
        self.assertEqual(problem.severity, "warning")
        self.assertRegex(problem.summary, r"certificate.* \(.+\)$")
        self.assertIn("renew", problem.advice)
        self.assertTrue(begin - 1 < problem.since < time.time() + 1, problem)
        self.assertEqual(subject.until(lambda: subject.log_levels(code), "logs the problem"), ["warning"])
        replace(old.key, new.key)
        replace(old.certificate, new.certificate)
        subject.until(lambda: not subject.problems(), "has no problem")
        subject.until(lambda: len(subject.log_levels(code)) > 1, "logs the end of the problem")
        self.assertEqual(subject.log_levels(code), ["warning", "info"])

    def test_a_seed_that_does_not_answer_is_a_problem_until_the_node_joins(self):
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            subject = self.subject(Seeds=f"127.0.0.1:{closed.getsockname()[1]}")
            self.assertEqual(subject.expect_problem("no_seed_answers").severity, "warning")
            subject.do("join", self.peer().address)
            subject.until(lambda: not subject.problems(), "has no problem")


class Statistics(Scenario):
    feature = "statistics"

    def test_the_counters_follow_the_traffic(self):
        subject, peer = self.pair()

        def counts():
            return [int(word) for word in subject.do("statistics")[0]]

        subject.until(lambda: counts()[0] == 2, "counts two members that are alive")
        _, sent, applied = counts()
        subject.set("g", "large", bytes(100_000), "bytes")
        for number in range(50):
            peer.set("g", f"k{number}", "v")
        subject.until(lambda: counts()[1] >= sent + 100_000 and counts()[2] >= applied + 50, "counts the bytes and the updates")
        self.assertLess(counts()[2], 1000)


class Metrics(Scenario):
    feature = "Prometheus metrics"

    def test_the_metrics_are_valid_and_count_members_calls_and_deaths(self):
        subject, peer = self.pair()
        subject.do("serve", "shop")
        peer.request("subject", "")
        self.assert_refused("no-handler", subject.request, "peer", "")
        peer.kill()
        expected = {
            f'node_info{{name="subject",cluster_name="{self.place.cluster_name}"}}': 1,
            "serving": 1,
            'members{status="alive"}': 1,
            'members{status="dead"}': 1,
            "detector_deaths_total": 1,
            'calls_total{kind="request"}': 1,
            'calls_failed_total{kind="request"}': 1,
            'calls_handled_total{outcome="answered"}': 1,
            "request_duration_seconds_count": 1,
            "handlers_running": 0,
        }

        def found():
            text = subject.metrics()
            return {series: sample(text, series) for series in expected}

        subject.expect_event("member", "status", "peer", "dead")
        wait_until(lambda: found() == expected, lambda: f"the metrics are {expected}: {found()}")
        assert_promtool_accepts(self, subject.metrics())


class Diagnostics(Scenario):
    feature = "answers to `gofer doctor` and `gofer trace`"

    def test_the_commands_cover_the_member_and_never_reach_its_handlers(self):
        founder = self.place.found("founder")
        subject = self.subject(founder)
        subject.do("serve", "*")
        healthy = {"cluster": self.place.cluster_name, "checked": 2, "findings": [], "not_checked": []}
        # A busy machine can add a short suspicion.
        wait_until(lambda: founder.ask("doctor", "--json").json == healthy, lambda: f"all is healthy: {founder.ask('doctor')}")
        reports = founder.ask("reachability", "--json").json["members"]
        links = {report["node"]: [link["peer"] for link in report["links"]] for report in reports}
        self.assertEqual(links, {"founder": ["subject"], "subject": ["founder"]})
        answer = founder.ask("trace")
        self.assert_exit(answer, 0)
        self.assertRegex(answer.output, r"(?s)\nfounder .* origin\n.*└─ subject +\d+\.\d\d ms.*\nreached 2 of 2 members")
