# SPDX-License-Identifier: Apache-2.0
"""Makes pytest test the installed package, or else the client in src. scripts/test uses unittest, so a missing extension fails there."""

import importlib.util
import os
import pathlib
import sys

import pytest

FOLDER = pathlib.Path(__file__).parent

if importlib.util.find_spec("goferbroke") is None:
    sources = str(FOLDER.parent / "src")
    sys.path.append(sources)
    # Some tests start Python programs.
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [os.environ.get("PYTHONPATH"), sources]))


class SDKModule(pytest.Module):
    def collect(self):
        if not self.path.name.startswith("test_client") and importlib.util.find_spec("goferbroke._native") is None:
            pytest.skip(f"these modules need the compiled extension; run `pip install {FOLDER.parent}`")
        # Tests/integration, which pytest collects first, has modules with the same names.
        for path in FOLDER.glob("*.py"):
            if path.stem in sys.modules and sys.modules[path.stem].__file__ != str(path):
                del sys.modules[path.stem]
        return super().collect()


def pytest_pycollect_makemodule(module_path, parent):
    return SDKModule.from_parent(parent, path=module_path)
