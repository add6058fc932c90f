# SPDX-License-Identifier: Apache-2.0
"""A minimal Debian root without Swift, for tests that install and run what is shipped.

debootstrap makes it once, in .build-bare. GB_BARE_DEBIAN names an existing root to use for this machine's release.
Tests get copies of it.
"""

import fcntl
import os
import pathlib
import platform
import shutil
import subprocess
import tempfile
import unittest
from collections.abc import Callable

CACHE = pathlib.Path(__file__).resolve().parents[2] / ".build-bare"
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}


def output(*command: str | pathlib.Path) -> str:
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=1200, check=False)
    if done.returncode:
        raise AssertionError(f"{' '.join(map(str, command))} exited with {done.returncode}:\n{done.stdout[-4000:]}{done.stderr[-4000:]}")
    return done.stdout


def pristine(suite: str | None = None) -> pathlib.Path:
    """Returns the shared root of a release, by default this machine's. No test may change it. Skips the test where there can be none."""
    if os.geteuid() != 0 or subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode:
        raise unittest.SkipTest("a bare Debian root needs root and mount namespaces")
    if suite is None and (given := os.environ.get("GB_BARE_DEBIAN")):
        return pathlib.Path(given)
    system = platform.freedesktop_os_release()
    if system["ID"] != "debian" or not shutil.which("debootstrap"):
        raise unittest.SkipTest("a bare Debian root needs Debian and debootstrap, or GB_BARE_DEBIAN")
    own_suite = system["VERSION_CODENAME"]
    suite = suite or own_suite
    root, complete = CACHE / suite, CACHE / f"{suite}.complete"
    CACHE.mkdir(exist_ok=True)
    with (CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not complete.exists():
            mirrors = output("apt-get", "indextargets", "--format", "$(REPO_URI)", f"Codename: {own_suite}").split()
            output("rm", "-rf", "--one-file-system", root)
            output("unshare", "--mount", "debootstrap", "--variant=minbase", suite, root, *mirrors[:1])
            complete.touch()
    return root


class BareDebian:
    """A copy of the root. Pass a test's addCleanup or addClassCleanup, which then removes it."""

    def __init__(self, add_cleanup: Callable[..., object], suite: str | None = None) -> None:
        source = pristine(suite)
        folder = tempfile.mkdtemp(prefix="gb-bare-")
        add_cleanup(output, "rm", "-rf", "--one-file-system", folder)
        self.path = pathlib.Path(folder) / "root"
        output("cp", "-a", source, self.path)
        # apt reaches its mirror in the same way as on this machine.
        for name in ("etc/resolv.conf", "etc/hosts"):
            if os.path.exists(f"/{name}"):
                (self.path / name).unlink(missing_ok=True)
                shutil.copyfile(f"/{name}", self.path / name)
        proxies = output("apt-config", "dump", "Acquire::http::Proxy", "Acquire::https::Proxy")
        (self.path / "etc/apt/apt.conf.d/90proxy").write_text(proxies)

    def command(self, *arguments: str, user: str = "0:0") -> list[str]:
        """Returns a command line that runs a program in the root, with /proc, /dev and a clean environment.

        The program keeps the id of the process that is started, and the mounts end with it. `user` is USER:GROUP.
        """
        script = 'mount -t proc proc "$1/proc" && mount --rbind /dev "$1/dev" && shift && exec "$@"'
        variables = {**ENVIRONMENT, **{name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}}
        enter = [shutil.which("chroot") or "/usr/sbin/chroot", f"--userspec={user}", str(self.path)]
        clean = ["env", "-i", *(f"{name}={value}" for name, value in variables.items())]
        return ["unshare", "--mount", "sh", "-c", script, "sh", str(self.path), *clean, *enter, *arguments]

    def run(self, *arguments: str) -> str:
        """Runs a program in the root and returns its standard output. Fails the test if the program fails."""
        return output(*self.command(*arguments))

    def install(self, *packages: str) -> None:
        """Installs packages, given by name or by a path in the root."""
        self.run("apt-get", "update", "-q")
        self.run("apt-get", "install", "-y", "-q", "--no-install-recommends", "-o", "Dpkg::Options::=--force-unsafe-io", *packages)
