# SPDX-License-Identifier: Apache-2.0
"""Installs the committed HEAD of the Go module as a user does, on a bare Debian without the GoferBroke library.

`go get` fetches the module from a local git URL. Then the README's example, in which one member joins another, must build and run.
This needs root and debootstrap.
"""

import pathlib
import time
import unittest

from bare_debian import BareDebian, output

ROOT = pathlib.Path(__file__).resolve().parents[2]
REPOSITORY = "github.com/kristianJW54/GoferBroke"
# What the README asks for, and git for `go get`.
PACKAGES = ("golang-go", "git", "gcc", "libc6-dev", "libuv1-dev", "libc-ares-dev", "libssl-dev")
GO_ENVIRONMENT = ("HOME=/root", f"GOPRIVATE={REPOSITORY}")


class Install(unittest.TestCase):
    def shell(self, script: str) -> str:
        """Runs a script in the program's folder, in a network namespace that has only loopback."""
        command = self.debian.command("env", *GO_ENVIRONMENT, "sh", "-ec", f"cd /program; {script}")
        return output("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", *command)

    def setUp(self) -> None:
        self.debian = BareDebian(self.addCleanup)
        self.debian.install(*PACKAGES)
        repository = self.debian.path / "repository.git"
        output("git", "init", "--quiet", "--bare", "--initial-branch=main", repository)
        output("git", "-C", repository, "fetch", "--quiet", "--update-shallow", ROOT, "HEAD:refs/heads/main")
        example = (ROOT / "sdk/go/README.md").read_text().split("```go\n")[1].split("```")[0]
        (self.debian.path / "program").mkdir()
        (self.debian.path / "program/main.go").write_text(example)

    def test_go_get_and_go_build_suffice(self) -> None:
        self.assertEqual(self.shell("find /usr -iname '*goferbroke*' -o -name cmake -type f -o -name pkg-config"), "")
        self.shell(f"git config --global url.file:///repository.git.insteadOf https://{REPOSITORY}")
        self.shell(f"go mod init example.com/program; go get {REPOSITORY}/sdk/go")
        began = time.monotonic()
        self.shell("go build")
        print(f"the first go build took {time.monotonic() - began:.0f} s")
        self.assertEqual(self.shell("timeout 120 ./program"), "0.75 <nil>\n")
