# SPDX-License-Identifier: Apache-2.0
"""Lists the tests of the suite, and holds the table in docs/reference/LANGUAGES.md to them."""

import importlib
import pathlib
import re
import unittest

from members import DRIVERS, LANGUAGES, Scenario
from support import ROOT

FOLDER = pathlib.Path(__file__).resolve().parent
SWIFT_ONLY = "the Kit"
GAPS = {(SWIFT_ONLY, "c"), (SWIFT_ONLY, "go"), (SWIFT_ONLY, "python"), ("following values and services", "c")}


def all_tests():
    modules = [importlib.import_module(f"scenarios.{path.stem}") for path in sorted(FOLDER.glob("scenarios/*.py"))]
    classes = [item for module in modules for item in vars(module).values() if getattr(item, "__module__", "") == module.__name__]
    tests = []
    for kind in (item for item in [*classes, LanguageTable] if isinstance(item, type) and issubclass(item, unittest.TestCase)):
        for name in unittest.defaultTestLoader.getTestCaseNames(kind):
            for language in getattr(kind, "languages", [None]):
                tests.append(kind(name))
                tests[-1].language = language
    return tests


class LanguageTable(unittest.TestCase):
    def setUp(self):
        table = re.search(r"(?s)<!-- languages -->\n(.*)<!-- end: languages -->", (ROOT / "docs/reference/LANGUAGES.md").read_text())[1]
        header, _, *rows = ([cell.strip() for cell in line.strip("|").split("|")] for line in table.splitlines())
        self.assertEqual([name.lower() for name in header[1:]], list(LANGUAGES))
        self.cells = {(row[0], language): cell for row in rows for language, cell in zip(LANGUAGES, row[1:], strict=True)}
        self.assertEqual(len(self.cells), len(rows) * len(LANGUAGES), "a row is repeated")

    def test_a_language_has_a_feature_exactly_if_its_scenarios_run(self):
        tested = {(test.feature, test.language) for test in all_tests() if isinstance(test, Scenario)}
        self.assertEqual({place for place, cell in self.cells.items() if cell != "no"}, tested | {(SWIFT_ONLY, "swift")})
        self.assertEqual({place for place, cell in self.cells.items() if cell == "no"}, GAPS)

    def test_each_name_in_a_cell_is_used_by_the_driver_or_is_a_setting_of_a_scenario(self):
        scenarios = "".join(path.read_text() for path in FOLDER.glob("scenarios/*.py"))
        for language in LANGUAGES:
            paths = [path for path in (DRIVERS / language).iterdir() if "client" not in path.name.lower()]
            source = "".join(path.read_text() for path in paths if path.suffix in (".c", ".go", ".py", ".swift"))
            for (feature, _), cell in (item for item in self.cells.items() if item[0][1] == language and item[0][0] != SWIFT_ONLY):
                names = re.findall(r"`([^`]+)`", cell)
                self.assertTrue(names or cell in ("automatic", "no"), f"{feature} in {language} names nothing")
                for name in names:
                    is_used = re.search(rf"(?<!\w){re.escape(name)}(?!\w)", source) or f"{name.replace('.', '_')}=" in scenarios
                    self.assertTrue(is_used, f"{feature} in {language}: the suite does not use {name}")
