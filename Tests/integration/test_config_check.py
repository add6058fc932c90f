# SPDX-License-Identifier: Apache-2.0
"""`gofer config check` fails for what stops a node, and the Debian package asks it before a restart."""

import subprocess

from support import ROOT, Case

TOKEN = "0123456789abcdef0123"
# They stand in for systemd. The reload prints the drop-in that is in force, and has the status $1.
MOCKS = """
status=$1
systemctl() {
    case "$*" in
        *ActiveState*) echo active ;;
        *" cat "*) cat unit ;;
    esac
}
invoke() {
    echo "$1" >>calls
    [ "$1" != reload ] || { cat run/*/*.conf >>calls; return "$status"; }
}
restart_node
"""


class CheckTests(Case):
    def test_a_file_fails_for_what_it_names_and_the_node_refuses(self) -> None:
        self.place.file("bad", f"{TOKEN} # grafana, read-only\n")
        for text, words in (
            ("ClientTokenFile = bad", "line 1"),
            ("ClientTokenFile = bad\nTLS.ClusterKeyFile = missing", "line 1"),
            ("TLS.ClusterKeyFile = bad", "line 1"),
            ("Services { web = 80 }\nChecks { web = 'https://localhost' }\nCheckCAFile = bad", "bad"),
            ("Port = 7000\nClientPort = 7000", "7000"),
        ):
            with self.subTest(text):
                self.assert_exit(self.place.gofer("config", "check", self.place.file("node.conf", text)), 78, words)

    def test_what_may_come_from_elsewhere_fails_only_for_a_whole_command_line(self) -> None:
        for text in (
            "ClientTokenFile = missing",
            "TLS.Mode = require",
            "HTTPPort = 0\nHTTPUseTLS = true",
            "ClientSocketGroup = no-such-group",
            "NetworkType = PRIVATE",
            "DataDirectory = node.conf",
        ):
            with self.subTest(text):
                path = self.place.file("node.conf", text)
                self.assert_exit(self.place.gofer("config", "check", path), 0)
                self.assert_exit(self.place.gofer("config", "check", "--command-line", "node", "--config", path), 78)

    def test_a_command_line_is_checked_beside_its_node_and_with_the_environment(self) -> None:
        flags = ("--data-directory", str(self.place.folder / "data"), "--client-token-file", self.place.file("tokens", TOKEN))
        self.place.found("a", *flags)
        check = ("config", "check", "--json", "--command-line", "node", "--name", "a", *flags)
        self.assertRegex(self.place.gofer(*check).json["warnings"][0], r"no role.*\(line 1\)")
        self.place.environment["GOFERBROKE_TLS_MODE"] = "require"
        self.assertEqual(self.place.gofer(*check).code, 78)


class PackageTests(Case):
    def upgrade(self, drop_in: str, check_status: int) -> list[str]:
        script = (ROOT / "deploy/debian/gofer.postinst").read_text()
        script = script.replace("/run/systemd/system", "run").replace("deb-systemd-invoke", "invoke")
        self.place.file("unit", (ROOT / "deploy/systemd/gofer.service").read_text() + drop_in)
        subprocess.run(["sh", "-c", script + MOCKS, "postinst", str(check_status)], cwd=self.place.folder, capture_output=True, check=True)
        self.assertEqual(list(self.place.folder.glob("run/*/*")), [])
        return (self.place.folder / "calls").read_text().splitlines()

    def test_a_failed_check_prevents_the_restart(self) -> None:
        self.assertRegex(self.upgrade("", 1)[-1], "^ExecReload=/usr/bin/gofer config check --command-line node --config /etc/gofer/")

    def test_the_check_has_the_arguments_of_a_drop_in(self) -> None:
        calls = self.upgrade("ExecStart=\n ExecStart = -gofer node\\\n# why\n--tag 'a=b c' $MORE\nExecStartPost=true\n", 0)
        self.assertEqual(calls[-2:], ["ExecReload=gofer config check --command-line node --tag 'a=b c' $MORE", "try-restart"])

    def test_a_wrapper_is_never_run_as_the_check(self) -> None:
        self.assertEqual(self.upgrade("ExecStart=\nExecStart=/opt/start gofer node\n", 1), ["try-restart"])
