# SPDX-License-Identifier: Apache-2.0
"""Makes pytest skip what this machine cannot run. scripts/test uses run.py instead, so a missing program fails there."""

import shutil

import pytest
from run import has_own_stage
from support import GOFER

MODULES_WITHOUT_GOFER = ("test_go_core", "test_other_systems", "test_peers_benchmark", "test_release")
COMMON_PROGRAMS = ("dig", "gcc", "git", "openssl", "ps")
EXTRA_PROGRAMS = {"test_handlers": ("serf",), "test_stored_data": ("strace",)}


class StageModule(pytest.Module):
    """It is not imported, because its stage installs what it imports."""

    def collect(self):
        pytest.skip("these modules need the builds or packages of their own stage; run scripts/test ci or scripts/test long")


def pytest_pycollect_makemodule(module_path, parent):
    if has_own_stage(module_path.stem) and not parent.session.isinitpath(module_path):
        return StageModule.from_parent(parent, path=module_path)
    return None


def pytest_runtest_setup(item):
    module = item.path.stem
    if module not in MODULES_WITHOUT_GOFER and not shutil.which(GOFER):
        pytest.skip(f"there is no executable {GOFER}; run `swift build -c release`, or set GOFER")
    missing = [program for program in (*COMMON_PROGRAMS, *EXTRA_PROGRAMS.get(module, ())) if not shutil.which(program)]
    if missing:
        pytest.skip(f"cannot find {', '.join(missing)}; run scripts/setup ci")
