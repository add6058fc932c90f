# SPDX-License-Identifier: Apache-2.0
"""The files in deploy/container, without a container engine.

The Dockerfile's final stage is replayed in a bare Debian root, with GOFER in place of the build stage's result. Namespaces then
give a node what an engine would: process 1, a read-only root, a volume, /dev/shm and a network of its own.
"""

import json
import pathlib
import re
import shutil
import signal
import subprocess
import unittest

import network
from bare_debian import BareDebian, output
from support import GOFER, ROOT, Case, wait_until

FOLDER = ROOT / "deploy/container"
# scripts/package --build-only writes this file. Other builds have none.
NOTICES = pathlib.Path(GOFER).with_name("THIRD-PARTY-NOTICES")
BUILT = {"--from=build /gofer": GOFER, "--from=build /THIRD-PARTY-NOTICES": NOTICES}
MOUNTS = """
root=$1
mount --bind "$root" "$root"
mount -o remount,bind,ro "$root"
mount -t proc proc "$root/proc"
mount -t tmpfs -o mode=755,size=1m tmpfs "$root/dev"
for device in null urandom; do
    touch "$root/dev/$device"
    mount --bind "/dev/$device" "$root/dev/$device"
done
mkdir "$root/dev/shm"
mount -t tmpfs -o mode=1777,size=1m,noexec tmpfs "$root/dev/shm"
mount --bind "$2" "$root$3"
shift 3
exec "$@"
"""


class Image:
    """The result of the final stage. An instruction that the replay does not know fails the test."""

    def __init__(self, add_cleanup):
        self.root = BareDebian(add_cleanup)
        self.environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
        self.settings = {"USER": "0:0"}
        text = re.sub(r"(?m)^#.*\n", "", (FOLDER / "Dockerfile").read_text()).replace("\\\n", "")
        base, *lines = filter(None, text.rpartition("\nFROM ")[2].splitlines())
        assert base == "debian:12-slim", base
        for line in lines:
            self.replay(*line.split(maxsplit=1))

    def replay(self, instruction, rest):
        if instruction == "RUN":
            variables = (f"{name}={value}" for name, value in self.environment.items())
            self.root.run("env", *variables, "/bin/sh", "-c", rest, user=self.settings["USER"])
        elif instruction == "COPY":
            source, target = rest.rsplit(maxsplit=1)
            path = self.root.path / target.lstrip("/")
            path.parent.mkdir(parents=True, exist_ok=True)
            file = BUILT.get(source, ROOT / source)
            if file != NOTICES or NOTICES.exists():
                shutil.copy(file, path)
        elif instruction == "ENV":
            self.environment.update(word.split("=", 1) for word in rest.split())
        elif instruction in ("VOLUME", "ENTRYPOINT", "CMD", "HEALTHCHECK"):
            self.settings[instruction] = json.loads(rest[rest.index("[") :])
        elif instruction in ("USER", "EXPOSE", "STOPSIGNAL"):
            self.settings[instruction] = rest
        else:
            raise AssertionError(f"cannot replay {instruction}")


class Container:
    def __init__(self, place, image, within, name, command=None, environment=None):
        self.place, self.image = place, image
        [target] = image.settings["VOLUME"]
        # An engine fills a new volume from the image, with its owner and mode.
        volume = place.folder / name
        if not volume.exists():
            output("cp", "-a", f"{image.root.path}{target}", volume)
        variables = (f"{key}={value}" for key, value in {**image.environment, **(environment or {})}.items())
        user, group = image.settings["USER"].split(":")
        self.enter = ["env", "-i", *variables, "chroot", str(image.root.path), "setpriv", "--reuid", user, "--regid", group]
        self.enter += ["--clear-groups", "--bounding-set=-all", "--no-new-privs", "--pdeathsig=KILL", "--"]
        isolate = ["unshare", "--mount", "--pid", "--kill-child", "sh", "-ec", MOUNTS, "sh", str(image.root.path), str(volume), target]
        self.process = place.run([*within, *isolate, *self.enter, *image.settings["ENTRYPOINT"], *(command or image.settings["CMD"])])
        self.process.expect("node started")
        [self.pid] = children(self.process.popen.pid)

    def execute(self, *command):
        process = self.place.run(["nsenter", "--target", str(self.pid), "--mount", "--pid", "--net", *self.enter, *command])
        return process.end(), process.text

    def wait_until_healthy(self):
        wait_until(lambda: self.execute(*self.image.settings["HEALTHCHECK"])[0] == 0, lambda: f"it is healthy:\n{self.process.text}")

    def send(self, name):
        output("sh", "-c", f"kill -{signal.Signals[name].value} {self.pid}")

    def stop(self):
        self.send(self.image.settings["STOPSIGNAL"])
        return self.process.end()


def children(pid):
    """Includes zombies."""
    found = []
    for stat in pathlib.Path("/proc").glob("[0-9]*/stat"):
        try:
            if int(stat.read_text().rpartition(")")[2].split()[1]) == pid:
                found.append(int(stat.parent.name))
        except OSError:
            continue  # the process has ended
    return found


def compose_model(folder):
    """The Compose file as Compose itself reads and validates it."""
    shutil.copy(FOLDER / "compose.yaml", folder)
    for command in (["docker", "compose"], ["docker-compose"]):
        if shutil.which(command[0]):
            version = subprocess.run([*command, "version", "--short"], capture_output=True, text=True, check=False)
            if version.returncode == 0 and not version.stdout.startswith("1."):
                return json.loads(output(*command, "-f", folder / "compose.yaml", "config", "--format", "json"))
    raise unittest.SkipTest("Docker Compose 2 or later is not installed")


class ComposeFileTests(Case):
    def test_the_file_is_valid_and_restricts_its_nodes(self):
        services = compose_model(self.place.folder)["services"].values()
        self.assertEqual([(service["read_only"], service["cap_drop"]) for service in services], [(True, ["ALL"])] * 3)
        self.assertEqual([port["host_ip"] for service in services for port in service.get("ports", [])], ["127.0.0.1"])


class ImageTests(Case):
    @classmethod
    def setUpClass(cls):
        if reason := network.obstacle():
            raise unittest.SkipTest(reason)
        cls.image = Image(cls.addClassCleanup)
        cls.network = network.Network(3)
        cls.addClassCleanup(cls.network.close)

    def start(self, host=1, name="data", **options):
        return Container(self.place, self.image, self.network.inside(host), name, **options)

    def test_a_node_runs_without_root_on_a_read_only_root_and_keeps_its_data(self):
        container = self.start()
        container.wait_until_healthy()
        self.assertRegex(pathlib.Path(f"/proc/{container.pid}/status").read_text(), r"Uid:(\t65532){4}")
        self.assertIn("Read-only file system", container.execute("touch", "/tmp/file")[1])
        self.assertEqual(container.execute("gofer", "set", "group", "key", "kept")[0], 0)
        container.send("SIGHUP")
        container.process.expect("configuration reloaded")
        self.assertEqual(container.stop(), 0)
        container = self.start()
        container.wait_until_healthy()
        self.assertIn("kept", container.execute("gofer", "get", "node", "group", "key")[1])

    @unittest.skipUnless(NOTICES.exists(), "GOFER was not built by scripts/package --build-only")
    def test_the_image_has_the_notices_of_what_is_linked(self):
        notices = self.image.root.run("cat", "/usr/share/doc/gofer/THIRD-PARTY-NOTICES", user=self.image.settings["USER"])
        for title in ("Swift runtime", "swift-argument-parser/LICENSE", "swift-log/NOTICE"):
            self.assertIn(f"===== {title}", notices)

    def test_the_health_check_fails_while_the_node_has_not_joined(self):
        container = self.start(command=["node", "--seed", "127.0.0.1:8082"])
        self.assertEqual(container.execute(*self.image.settings["HEALTHCHECK"])[0], 1)

    def test_process_one_reaps_orphans_and_exits_with_the_status_of_the_node(self):
        container = self.start(command=["node", "--handler", "query=sleep 0.5 >/dev/null 2>&1 & echo started"])
        container.wait_until_healthy()
        [node] = children(container.pid)
        for _ in range(3):
            self.assertIn("started", container.execute("gofer", "query", "orphan")[1])
        wait_until(lambda: children(container.pid) == [node] and not children(node), "the handler's processes are reaped")
        output("sh", "-c", f"kill -KILL {node}")
        self.assertEqual(container.process.end(), 128 + signal.SIGKILL)
        refused = self.place.run(["unshare", "--pid", "--kill-child", "--mount-proc", GOFER, "node", "--config", "/nonexistent"])
        self.assertEqual(refused.end(), 78, refused.text)

    def test_the_services_of_the_compose_file_form_one_cluster_and_return_after_a_reboot(self):
        model = compose_model(self.place.folder)
        secrets = self.image.root.path / "run/secrets"
        secrets.mkdir()
        secrets.chmod(0o755)
        for name, text in (("cluster-key", "{}\n"), ("tokens", "{} read-only\n")):
            self.assertIn(name, model["secrets"])
            (secrets / name).write_text(text.format(self.place.gofer("keygen").output.strip()))
            (secrets / name).chmod(0o644)
        services = list(enumerate(model["services"].items(), start=1))
        (self.image.root.path / "etc/hosts").write_text(
            "127.0.0.1 localhost\n" + "".join(f"{self.network.address(host)} {name}\n" for host, (name, _) in services)
        )
        containers = [self.start(host, name, command=s["command"], environment=s["environment"]) for host, (name, s) in services]
        for container in containers:
            container.wait_until_healthy()
            code, text = container.execute("gofer", "wait", "--members", "3", "--timeout", "25s")
            self.assertEqual(code, 0, text + container.process.text)
            self.assertIn("tls=require", container.process.text)
            self.assertNotIn("configuration warning", container.process.text)
        self.assertEqual(containers[2].stop(), 0)
        wait_until(lambda: re.search(r"gofer-3 .*left", containers[0].execute("gofer", "members")[1]), "gofer-3 has left")

        self.assertEqual({service["restart"] for _, (_, service) in services}, {"unless-stopped"})
        self.assertEqual(containers[0].execute("gofer", "set", "group", "key", "kept", "--sync")[0], 0)
        self.assertEqual(containers[0].stop(), 0)
        containers[1].process.kill()
        # Docker starts containers in any order, with new addresses. A name resolves only while its container runs.
        hosts = "127.0.0.1 localhost\n"
        containers = []
        for host, index in ((1, 1), (2, 2), (3, 0)):
            name, service = services[index][1]
            hosts += f"{self.network.address(host)} {name}\n"
            (self.image.root.path / "etc/hosts").write_text(hosts)
            containers.append(self.start(host, name, command=service["command"], environment=service["environment"]))
            containers[-1].wait_until_healthy()
        for container in containers:
            code, text = container.execute("gofer", "wait", "--members", "3", "--synced", "--timeout", "25s")
            self.assertEqual(code, 0, text + container.process.text)
            wait_until(lambda c=container: "kept" in c.execute("gofer", "get", "gofer-1", "group", "key")[1], "the value has arrived")
        doctor = ("gofer", "doctor")
        wait_until(lambda: containers[0].execute(*doctor)[0] == 0, lambda: f"doctor finds nothing: {containers[0].execute(*doctor)}")
