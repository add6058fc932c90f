#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the integration tests: a line each with its seconds, then what failed, then a line that counts.

usage: run.py [MODULE | MODULE.CLASS | MODULE.CLASS.TEST]...     without arguments: every test_*.py that has no stage of its own
       run.py --except MODULE...                                  the same, but without these modules
"""

import pathlib
import sys
import time
import unittest


class Result(unittest.TestResult):
    def __init__(self):
        super().__init__()
        self.passed = 0
        self.begin = time.monotonic()
        self.reasons = set()

    def startTest(self, test):
        super().startTest(test)
        self.begin = time.monotonic()

    def say(self, word, test):
        print(f"{word:4} {time.monotonic() - self.begin:6.1f} s  {test.id()}", flush=True)

    def addSuccess(self, test):
        self.passed += 1
        self.say("ok", test)

    def addFailure(self, test, err):
        super().addFailure(test, err)
        self.say("FAIL", test)

    def addError(self, test, err):
        super().addError(test, err)
        self.say("FAIL", test)

    def addSkip(self, test, reason):
        super().addSkip(test, reason)
        self.say("skip", test)
        self.reasons.add(reason)


def has_own_stage(module):
    apart = ("test_compatibility", "test_examples", "test_hosts", "test_dns", "test_nat", "test_network_faults", "test_networks")
    apart += ("test_doctor", "test_http", "test_https", "test_metrics", "test_otlp", "test_page", "test_page_findings")
    apart += ("test_file_spread", "test_packages", "test_release_install", "test_rolling_restart", "test_soak")
    apart += ("test_backend_folder", "test_dns_hosts", "test_dns_load", "test_catalog_load", "test_slow_link")
    apart += ("test_service_recipes", "test_large_cluster", "test_thousand", "test_shop", "test_servers", "test_server_health")
    apart += ("test_amalgamation", "test_deployment", "test_watchdog", "test_mixed_detection", "test_go_programs", "test_small_stacks")
    apart += ("test_kubernetes_api", "test_kubernetes_operations", "test_kubernetes_pods", "test_kubernetes_shop", "test_package_layouts")
    apart += ("test_consul", "test_consul_answers", "test_consul_load", "test_consul_migration", "test_consul_programs")
    apart += ("test_consul_registrations", "test_consul_migration_guards")
    apart += ("test_consul_wakes", "test_consul_watches")
    apart += ("test_bindings", "test_growth", "test_long_use", "test_ten_thousand")
    apart += ("test_consul_dns", "test_consul_cluster")
    apart += ("test_applications", "test_neighbour", "test_regions", "test_sick_member")
    return module in apart or module.startswith("test_tls_")


def main():
    folder = pathlib.Path(__file__).parent
    sys.path.insert(0, str(folder))
    names, excepted = sys.argv[1:], []
    if names[:1] == ["--except"]:
        names, excepted = [], names[1:]
    names = names or sorted(p.stem for p in folder.glob("test_*.py") if p.stem not in excepted and not has_own_stage(p.stem))
    suite = unittest.defaultTestLoader.loadTestsFromNames(names)
    result = Result()
    suite.run(result)
    bad = result.failures + result.errors
    for test, trace in bad:
        print(f"\n=== {test.id()}\n{trace}")
    for reason in sorted(result.reasons):
        print(f"skipped: {reason}")
    print(f"{result.passed} passed, {len(bad)} failed, {len(result.skipped)} skipped")
    # No test at all is a mistake; tests that can't run here are none.
    return 1 if bad or result.passed + len(result.skipped) == 0 else 0


if __name__ == "__main__":
    sys.exit(main())
