# SPDX-License-Identifier: Apache-2.0
"""A Debian machine in QEMU, with systemd and Docker and without a way out. Tests run commands in it over a serial port.

Its disk is made once, in .build-bare, and no run changes it. The CPU is emulated, so tests must not judge speed.
"""

import base64
import hashlib
import pathlib
import platform
import re
import shutil
import socket
import subprocess
import tarfile
import tempfile
import unittest
from collections.abc import Callable
from contextlib import ExitStack

from bare_debian import CACHE, BareDebian, output

DOCKERFILE = CACHE.parent / "deploy/container/Dockerfile"
PACKAGES = "linux-image-cloud-amd64 zstd systemd-sysv dbus apparmor docker.io iproute2 procps curl bind9-dnsutils nginx-light"
PACKAGES += " containernetworking-plugins"
# With random addresses, QEMU translates a program again at each start, which takes three times as long. The TSC is its cheapest clock.
KERNEL_OPTIONS = "root=/dev/vda rw console=ttyS0 quiet mitigations=off no_timer_check norandmaps tsc=reliable"
FILES = {
    "etc/hostname": "guest\n",
    "etc/hosts": "127.0.0.1 localhost\n127.0.1.1 guest\n",
    "etc/resolv.conf": "",
    "etc/systemd/system/commands.service": """[Unit]
After=nginx.service
[Service]
ExecStart=/bin/sh -c 'mkdir -p /job && cd /job && tar -xf /dev/vdb --skip-old-files && exec bash serve <>/dev/ttyS1 >&0'
IgnoreSIGPIPE=no
[Install]
WantedBy=multi-user.target
""",
}
# A request is a line with a script in base64. The answer is a line with its exit status, and its output in base64.
SERVE = """stty raw -echo
echo ready
while read -r script; do
    timeout -k 5 400 bash -ec "$(base64 -d <<<"$script")" </dev/null >/run/output 2>&1
    echo "$? $(base64 -w0 /run/output)"
done
"""


def last_stage(dockerfile: pathlib.Path = DOCKERFILE) -> str:
    return "FROM " + dockerfile.read_text().rpartition("\nFROM ")[2]


def machine_folder() -> pathlib.Path:
    """Returns the folder with the disk, the kernel and the initrd, and makes them if necessary."""
    [for_image] = re.findall(r"--no-install-recommends ([^&]+)", last_stage().replace("\\\n", ""))
    folder = CACHE / "guest"
    complete = folder / hashlib.sha256(repr((for_image, PACKAGES, FILES)).encode()).hexdigest()
    if complete.exists():
        return folder
    with ExitStack() as stack:
        debian = BareDebian(stack.callback)
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        policy = debian.path / "usr/sbin/policy-rc.d"
        policy.write_text("#!/bin/sh\nexit 101\n")
        policy.chmod(0o755)
        # /base.tar replaces debian:12-slim. With the Dockerfile's packages and no sources, apt-get succeeds offline.
        debian.install(*for_image.split())
        omitted = ("etc/apt/sources.list", "var/cache/apt/*", "var/lib/apt/lists/*", "usr/share/locale", "usr/share/man")
        output("tar", "-C", debian.path, *(f"--exclude=./{path}" for path in omitted), "-cf", folder / "base.tar", ".")
        shutil.move(folder / "base.tar", debian.path)
        debian.install(*PACKAGES.split())
        policy.unlink()
        for name, text in FILES.items():
            (debian.path / name).write_text(text)
        debian.run("sh", "-ec", "apt-get clean; systemctl enable commands")
        for name in ("vmlinuz", "initrd.img"):
            shutil.copy(next(debian.path.glob(f"boot/{name}-*")), folder / name)
        output("mke2fs", "-q", "-t", "ext4", "-d", debian.path, folder / "disk", "4G")
    complete.touch()
    return folder


class Guest:
    """A running machine. `files` appear under their keys in /job, where the commands run.

    It has a network card only with `tap`, the descriptor of a TAP device. The systemd units in `masked` do not start.
    """

    def __init__(
        self,
        add_cleanup: Callable[..., object],
        files: dict[str, pathlib.Path],
        memory: str = "3G",
        tap: int | None = None,
        masked: tuple[str, ...] = (),
    ) -> None:
        if platform.machine() != "x86_64":
            raise unittest.SkipTest("the emulated machine needs packages that were built on x86_64")
        machine = machine_folder()
        folder = pathlib.Path(tempfile.mkdtemp(prefix="gb-guest-"))
        add_cleanup(shutil.rmtree, folder)
        (folder / "serve").write_text(SERVE)
        with tarfile.open(folder / "job.tar", "w", dereference=True) as archive:
            for name, path in {**files, "serve": folder / "serve"}.items():
                archive.add(path, name)
        self.console = folder / "console"
        self.console.touch()
        ours, theirs = socket.socketpair()
        with ours, theirs:
            command = ["qemu-system-x86_64", "-nodefaults", "-accel", "tcg", "-smp", "2", "-m", memory, "-display", "none"]
            command += ["-nic", "none" if tap is None else f"tap,fd={tap},model=virtio-net-pci"]
            command += ["-kernel", f"{machine}/vmlinuz", "-initrd", f"{machine}/initrd.img", "-device", "virtio-rng-pci"]
            command += ["-append", KERNEL_OPTIONS + "".join(f" systemd.mask={unit}" for unit in masked), "-snapshot"]
            for disk in (machine / "disk", folder / "job.tar"):
                command += ["-drive", f"file={disk},format=raw,if=virtio"]
            command += ["-serial", f"file:{self.console}", "-chardev", f"socket,id=port,fd={theirs.fileno()}", "-serial", "chardev:port"]
            descriptors = [theirs.fileno()] if tap is None else [theirs.fileno(), tap]
            # A test run that is terminated skips its cleanups, and the machine would keep a core busy.
            qemu = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], stdin=subprocess.DEVNULL, pass_fds=descriptors)
            ours.settimeout(450)
            self.port = ours.makefile("rwb")
        for cleanup in (self.port.close, qemu.wait, qemu.kill):
            add_cleanup(cleanup)
        self.wait_for_boot()

    def receive(self) -> bytes:
        try:
            line = self.port.readline()
        except OSError:
            line = b""
        assert line, f"the machine does not answer; its console:\n{self.console.read_text(errors='replace')[-4000:]}"
        return line

    def send(self, script: str) -> None:
        self.port.write(base64.b64encode(script.encode()) + b"\n")
        self.port.flush()

    def wait_for_boot(self) -> None:
        while not self.receive().endswith(b"ready\n"):
            pass

    def attempt(self, script: str) -> tuple[int, str]:
        """Runs a script with `bash -e` as root. Returns its exit status, and its standard output and error."""
        self.send(script)
        status, text = self.receive().split(b" ")
        return int(status), base64.b64decode(text).decode(errors="replace").strip()

    def reboot(self) -> None:
        self.send("systemctl reboot")
        self.wait_for_boot()
