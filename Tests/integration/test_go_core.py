# SPDX-License-Identifier: Apache-2.0
"""scripts/go-core, on a small source tree."""

import pathlib
import shutil
import subprocess
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "scripts/go-core"


class GoCore(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.copy = self.root / "sdk/go/internal/core"
        (self.root / "scripts").mkdir()
        shutil.copy(SCRIPT, self.root / "scripts")
        for name in ("include/a.h", "csrc/one/list.h", "csrc/one/list.c", "csrc/two/list.c"):
            self.write(name)
        self.assertEqual(self.go_core().returncode, 0)

    def write(self, name, text="static int helper;\n"):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def go_core(self, *arguments):
        return subprocess.run([self.root / "scripts/go-core", *arguments], capture_output=True, text=True, timeout=60, check=False)

    def test_files_with_equal_names_are_both_copied(self):
        self.assertEqual(sorted(path.name for path in self.copy.rglob("*.c")), ["csrc.one.list.c", "csrc.two.list.c"])

    def test_check_fails_after_each_change_until_the_script_has_run(self):
        changes = {
            "new folder": lambda: self.write("csrc/three/deep/new.c"),
            "changed header": lambda: self.write("include/a.h", "int changed;\n"),
            "removed folder": lambda: shutil.rmtree(self.root / "csrc/two"),
            "edited copy": lambda: self.write("sdk/go/internal/core/core.go"),
        }
        for name, change in changes.items():
            with self.subTest(name):
                change()
                check = self.go_core("--check")
                self.assertEqual(check.returncode, 1)
                self.assertIn("run scripts/go-core", check.stderr)
                self.assertEqual([self.go_core().returncode, self.go_core("--check").returncode], [0, 0])
        self.assertEqual(sorted(path.name for path in self.copy.rglob("*.c")), ["csrc.one.list.c", "csrc.three.deep.new.c"])
