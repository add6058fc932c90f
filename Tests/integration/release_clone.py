# SPDX-License-Identifier: Apache-2.0
"""A temporary clone of the committed HEAD, in which scripts/release may make its tags."""

import pathlib
import re
import unittest

from bare_debian import output
from support import ROOT

REPOSITORY = "github.com/kristianJW54/GoferBroke"
HEADER = "include/goferbroke/version.h"


class ReleaseClone:
    def __init__(self, path: pathlib.Path) -> None:
        if not (ROOT / ".git").exists():
            raise unittest.SkipTest("these sources have no commit")
        self.path, self.script = path, path / "scripts/release"
        settings = ("user.name=Test", "user.email=test@example.com", "commit.gpgSign=false", "tag.gpgSign=false")
        output("git", "clone", "--quiet", "--no-tags", "--no-hardlinks", *(f"--config={each}" for each in settings), ROOT, path)
        self.git("remote", "remove", "origin")
        self.version: str = re.findall(r'GB_VERSION_STRING "(.+)"', (path / HEADER).read_text())[0]
        self.commit("CHANGELOG.md", "## Unreleased", f"## {self.version} (2000-01-01)")

    def git(self, *arguments: str) -> str:
        return output("git", "-C", self.path, *arguments)

    def commit(self, name: str, old: str, new: str) -> None:
        """Replaces the first occurrence of a text in a file."""
        file = self.path / name
        file.write_text(file.read_text().replace(old, new, 1))
        self.git("commit", "--quiet", "--all", "--allow-empty", "--message", f"Change {name}")

    def release(self) -> None:
        output(self.script, self.version)
