# SPDX-License-Identifier: Apache-2.0
"""Nodes with data directories, archives, and small disks for the tests of backups and of stored services."""

import errno
import json
import os
import pathlib
import random
import subprocess
import tarfile

from support import GOFER, PATIENCE, SEED, Answer, Case, wait_until
from tls_support import request

IS_LONG = os.environ.get("GB_TEST_LONG") == "1"
DISK_SIZE = 256 << 10


def json_lines(answer):
    assert answer.code == 0, answer
    return [json.loads(line) for line in answer.output.split("\n") if line]


def values(node, *command):
    return {line["key"]: line["value"] for line in json_lines(node.ask(*command, "--json"))}


def must(node, verb, **fields):
    answer = request(node, verb, **fields)
    assert "error" not in answer, (verb, answer)
    return answer


def instance(name, *tags):
    return {"id": name, "service": "web", "port": 80, "tags": tags, "metadata": {}, "weight": 1, "checks": []}


def enlarge_services(node):
    """Makes the file `services` so large that the next changes go to `services.journal`."""
    must(node, "services_add", instances=[instance(f"large{number}", "t" * 3000) for number in range(7)])


def data_names(archive):
    with tarfile.open(archive) as tar:
        return {name.removeprefix("data/") for name in tar.getnames() if name.startswith("data/")}


class SmallDisk:
    """A tmpfs in a mount namespace. It is `path` for a command that begins with `within`, and `view` for the test."""

    def __init__(self, case, size=DISK_SIZE):
        self.place = case.place
        self.size = size
        self.path = case.place.folder / "disk"
        self.path.mkdir()
        script = f'mount -t tmpfs -o size={size} tmpfs "$0" && echo mounted && exec cat'
        holder = case.place.run(["unshare", "--mount", "sh", "-c", script, str(self.path)], stdin=subprocess.PIPE)
        wait_until(lambda: holder.find("^mounted") or not holder.is_running, "the tmpfs is mounted")
        if not holder.is_running:
            case.skipTest("mounting a tmpfs needs root")
        self.within = ["nsenter", f"--target={holder.popen.pid}", "--mount"]
        self.view = pathlib.Path(f"/proc/{holder.popen.pid}/root{self.path}")
        status = os.statvfs(self.view)
        case.assertEqual(status.f_blocks * status.f_frsize, size)

    def fill(self):
        try:
            with open(self.view / "filler", "ab") as filler:
                filler.write(bytes(self.size))
        except OSError as error:
            assert error.errno == errno.ENOSPC, error

    def free(self):
        (self.view / "filler").unlink()

    def gofer(self, *arguments):
        command = [*self.within, GOFER, *arguments]
        done = subprocess.run(command, env=self.place.environment, capture_output=True, timeout=PATIENCE, check=False)
        return Answer(done.returncode, done.stdout, done.stderr, None)


class DataCase(Case):
    def setUp(self):
        super().setUp()
        self.directory = self.place.folder / "data"
        self.archive = self.place.folder / "backup.tar"

    def start(self, *arguments, directory=None, **options):
        node = self.place.found("a", "--data-directory", str(directory or self.directory), *arguments, **options)
        node.expect("node started")
        return node

    def put_file(self, node, size, name="model"):
        content = random.Random(f"{SEED} {name}").randbytes(size)
        (self.place.folder / name).write_bytes(content)
        self.assert_exit(node.ask("file", "put", name), 0)
        return content

    def assert_has_file(self, node, content, name="model"):
        self.assert_exit(node.ask("file", "get", name, "out"), 0)
        self.assertTrue((self.place.folder / "out").read_bytes() == content, f"{name} has changed")

    def back_up(self, node, *flags):
        answer = node.ask("backup", self.archive, *flags)
        self.assert_exit(answer, 0)
        return answer

    def start_restored(self, *arguments, name="restored", **options):
        self.assert_exit(self.place.gofer("restore", self.archive, "--data-directory", name), 0)
        return self.start(*arguments, directory=self.place.folder / name, **options)
