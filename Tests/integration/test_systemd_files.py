# SPDX-License-Identifier: Apache-2.0
"""The files in deploy/systemd."""

import os
import re
import shutil
import subprocess
import unittest

from support import GOFER, ROOT, Case

FOLDER = ROOT / "deploy/systemd"


class ConfigurationTests(Case):
    def check(self, node, cluster):
        self.place.environment["HOSTNAME"] = "host-1"
        files = ["--config", self.place.file("node.conf", node), "--cluster-config", self.place.file("cluster.conf", cluster)]
        for file in files[1::2]:
            answer = self.place.gofer("config", "check", file)
            self.assertEqual((answer.code, answer.error), (0, ""))
        answer = self.place.gofer("node", *files, "--show-config")
        self.assert_exit(answer, 0)
        return answer.output

    def test_the_files_describe_a_node_on_loopback_with_the_name_of_the_host(self):
        shown = self.check((FOLDER / "node.conf").read_text(), (FOLDER / "cluster.conf").read_text())
        for pattern in (r"\bName\W+host-1", r"\bHost\W+localhost", r"ClusterNetworkType\W+LOCAL"):
            self.assertRegex(shown, pattern)

    def test_the_examples_are_valid(self):
        shown = self.check(*(re.sub(r"(?m)^#(?=\S)", "", (FOLDER / name).read_text()) for name in ("node.conf", "cluster.conf")))
        for pattern in (r"\bHost\W+10\.0\.0\.7", r"ClusterNetworkType\W+PRIVATE", r"HTTPPort\W+9081"):
            self.assertRegex(shown, pattern)


@unittest.skipUnless(shutil.which("systemd-analyze"), "systemd-analyze is not installed")
class UnitTests(Case):
    def analyze(self, *arguments):
        # systemd-analyze checks that the executable exists.
        unit = self.place.file("gofer.service", (FOLDER / "gofer.service").read_text().replace("/usr/bin/gofer", GOFER))
        done = subprocess.run(["systemd-analyze", *arguments, unit], capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done

    def test_verify_is_clean(self):
        done = self.analyze("verify", "--man=no", "--recursive-errors=no")
        self.assertEqual(done.stdout + done.stderr, "")

    def test_the_exposure_is_at_most_3(self):
        score = re.search(r"Overall exposure level.*: (\d+\.\d)", self.analyze("security", "--offline=true").stdout)
        self.assertLessEqual(float(score[1]), 3.0)


class SocketFolderTests(Case):
    def test_root_finds_the_node_of_the_service(self):
        if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode or os.geteuid() != 0:
            self.skipTest("a private /run needs root and mount namespaces")
        self.place.environment["XDG_RUNTIME_DIR"] = re.search(r"XDG_RUNTIME_DIR=(\S+)", (FOLDER / "gofer.service").read_text())[1]
        private = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs -o mode=755,size=1m tmpfs /run && exec "$@"', "sh"]
        node = self.place.found("a", socket="default", within=private)
        run = f"/proc/{node.popen.pid}/root/run"
        os.chown(f"{run}/goferbroke", 65534, 65534)
        del self.place.environment["XDG_RUNTIME_DIR"]
        command = ["nsenter", "--mount", "--target", str(node.popen.pid), GOFER, "members"]
        found = self.place.run(command)
        self.assertEqual(found.end(), 0, found.text)
        self.assertIn(node.address, found.text)
        # Now any user could have created the folder.
        os.chmod(run, 0o1777)
        refused = self.place.run(command)
        self.assertEqual(refused.end(), 69, refused.text)
        self.assertIn("belongs to user 65534", refused.text)
