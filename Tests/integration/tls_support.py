# SPDX-License-Identifier: Apache-2.0
"""Helpers of the TLS tests. Certificates come from the `openssl` program, so they do not depend on `gofer cert`."""

import base64
import contextlib
import dataclasses
import hashlib
import itertools
import os
import pathlib
import re
import secrets
import select
import signal
import socket
import subprocess
import tempfile
import time

from client import HEADER, HELLO, MAGIC, Client, frame
from support import CLUSTER, PATIENCE, Case, Place, time_limit, wait_until

ALPN = "goferbroke/1"
REJECT = 3
DAY = 86400
# The time within which a node promises to notice a changed file, plus a margin for a busy machine.
RELOAD_SECONDS = time_limit(3 + 4)
EC_KEY = ("-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256")
CA_EXTENSIONS = ("basicConstraints = critical, CA:TRUE", "keyUsage = critical, keyCertSign, cRLSign")
CA_CONFIGURATION = """
[ca]
default_ca = own
[own]
database = index
new_certs_dir = .
rand_serial = yes
unique_subject = no
default_md = sha256
default_crl_days = 30
policy = anything
[anything]
organizationalUnitName = optional
commonName = optional
"""
_numbers = itertools.count(1)


def openssl(*arguments, folder=None):
    done = subprocess.run(["openssl", *map(str, arguments)], cwd=folder, capture_output=True, text=True, check=False, timeout=PATIENCE)
    if done.returncode != 0:
        raise AssertionError(f"openssl {arguments} failed: {done.stderr}")
    return done.stdout


def replace(path, *parts):
    """Atomically replaces a file by the given texts and the contents of the given paths."""
    with tempfile.NamedTemporaryFile("w", dir=path.parent, delete=False) as file:
        file.write("".join(part if isinstance(part, str) else part.read_text() for part in parts))
    os.replace(file.name, path)
    return path


@dataclasses.dataclass
class Pair:
    """The files of a certificate and its private key."""

    certificate: pathlib.Path
    key: pathlib.Path

    def flags(self, ca):
        return ["--tls-ca", str(ca), "--tls-cert", str(self.certificate), "--tls-key", str(self.key)]

    @property
    def openssl_flags(self):
        return ["-cert", str(self.certificate), "-key", str(self.key)]

    def copy(self, folder, name):
        return Pair(replace(folder / f"{name}.crt", self.certificate), replace(folder / f"{name}.key", self.key))


class Authority:
    """A CA in a new folder below `parent`. It is self-signed unless `issuer` is another Authority."""

    def __init__(self, parent, name="Test CA", issuer=None, validity=(-DAY, 90 * DAY), extensions=CA_EXTENSIONS):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="ca-", dir=parent))
        (self.folder / "index").touch()
        (self.folder / "ca.cnf").write_text(CA_CONFIGURATION)
        self.own = None
        self.own = (issuer or self).sign(f"/CN={name}", extensions, validity, EC_KEY, is_self_signed=issuer is None)
        self.certificate = self.own.certificate

    def issue(self, name, *, names=(), purposes="serverAuth, clientAuth", unit=None, validity=(-3600, 30 * DAY), key=EC_KEY, **options):
        """`names` are alternative names such as "DNS:a". `validity` is the begin and the end, in seconds from now."""
        extensions = ["basicConstraints = critical, CA:FALSE"]
        if purposes:
            extensions.append(f"extendedKeyUsage = {purposes}")
        if names:
            extensions.append(f"subjectAltName = {'' if name else 'critical, '}{', '.join(names)}")
        subject = (f"/OU={unit}" if unit else "") + (f"/CN={name}" if name else "")
        return self.sign(subject or "/", extensions, validity, key, **options)

    def issue_client(self, role, **options):
        return self.issue(f"{role} client", unit=role, **{"purposes": "clientAuth", **options})

    def sign(self, subject, extensions, validity, key, is_self_signed=False):
        stem = self.folder / str(next(_numbers))
        pair = Pair(stem.with_suffix(".crt"), stem.with_suffix(".key"))
        openssl("genpkey", *key, "-out", pair.key)
        openssl("req", "-new", "-key", pair.key, "-subj", subject, "-out", f"{stem}.csr")
        stem.with_suffix(".ext").write_text("\n".join(extensions) + "\n")
        begin, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + offset)) for offset in validity)
        signer = ["-selfsign", "-keyfile", pair.key] if is_self_signed else self.signer
        self.run("-notext", *signer, "-in", f"{stem}.csr", "-extfile", f"{stem}.ext", "-startdate", begin, "-enddate", end,
                 "-out", pair.certificate)
        return pair

    @property
    def signer(self):
        return ["-cert", self.own.certificate, "-keyfile", self.own.key]

    def run(self, *arguments):
        return openssl("ca", "-batch", "-config", "ca.cnf", *arguments, folder=self.folder)

    def revoke(self, *pairs):
        """Revokes these certificates, and returns the path of the revocation list, which is always the same."""
        for pair in pairs:
            self.run(*self.signer, "-revoke", pair.certificate)
        return replace(self.folder / "crl.pem", self.run(*self.signer, "-gencrl"))


class SharedKey:
    def __init__(self):
        self.bytes = secrets.token_bytes(32)
        self.line = base64.b64encode(self.bytes).decode() + "\n"
        self.id = hashlib.sha256(b"goferbroke key id" + self.bytes).hexdigest()[:8]

    @property
    def openssl_flags(self):
        return ["-psk", self.bytes.hex(), "-psk_identity", f"goferbroke-{self.id}"]

    def flags(self, folder):
        return ["--cluster-key-file", str(replace(folder / f"{self.id}.keys", self.line))]


# Talking to a gossip port


def member_hello(name, cluster=CLUSTER):
    """The HELLO frame of a member with generation 1 and no addresses (docs/protocol/CORE.md)."""
    names = b"".join(bytes([len(text)]) + text.encode() for text in (cluster, name))
    return frame(HELLO, 0, bytes([1, 1, 0, 1, 0]) + names + bytes([1]) + b"instance" + bytes(8) + bytes(4))


def first_frame_type(descriptor):
    """None if the stream ends before a frame."""
    header = b""
    while len(header) < HEADER.size:
        if not select.select([descriptor], [], [], PATIENCE)[0]:
            raise AssertionError("the node neither answered nor closed the connection")
        try:
            part = os.read(descriptor, HEADER.size - len(header))
        except ConnectionResetError:
            return None
        if not part:
            return None
        header += part
    magic, _, kind, *_ = HEADER.unpack(header)
    return kind if magic == MAGIC else None


def send_over_tls(node, flags, name="visitor", alpn=ALPN):
    """Sends a member's HELLO with `openssl s_client`, and returns the type of the answering frame, or None."""
    command = ["openssl", "s_client", "-quiet", "-connect", node.address, "-alpn", alpn, *flags]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        try:
            # A refused s_client may have ended already.
            with contextlib.suppress(BrokenPipeError):
                process.stdin.write(member_hello(name))
                process.stdin.close()
            return first_frame_type(process.stdout.fileno())
        finally:
            process.kill()


def connect(port):
    return socket.create_connection(("127.0.0.1", port), timeout=PATIENCE)


def send_plain(port, data):
    """Returns the type of the answering frame, or None."""
    with connect(port) as connection:
        connection.sendall(data)
        return first_frame_type(connection.fileno())


# Asking a node


def request(node, verb, /, **fields):
    with Client(node.socket) as client:
        return client.ask(verb=verb, **fields)


def security(node):
    return request(node, "info")["security"]


def problems(node):
    return {problem["code"]: problem for problem in request(node, "info")["problems"]}


def alive_names(node):
    return {member["name"] for member in request(node, "members")["members"] if member["status"] == "alive"}


def client_port(node):
    return int(node.expect(r"clients=\S+:(\d+)")[1][1])


def refusal_lines(node, after=0.0):
    return [line for when, line in list(node.lines) if when >= after and "refused a connection" in line]


def hang_up(node):
    """Sends SIGHUP, and waits until new credentials or a new mode are in force."""
    before = security(node)["reloads"]
    node.send(signal.SIGHUP)
    wait_for_reload(node, before)


def wait_for_reload(node, reloads_before):
    wait_until(lambda: security(node)["reloads"] > reloads_before, lambda: f"{node.name} reloads:\n{node.text}", RELOAD_SECONDS)


def logs_of(nodes):
    return "\n".join(f"--- {node.name}\n{node.text[-6000:]}" for node in nodes)


def wait_for_exchange(nodes):
    """Waits until all nodes consider each other alive, and a new value of each has reached all the others."""
    names = {node.name for node in nodes}
    value = secrets.token_hex(8)
    for node in nodes:
        answer = request(node, "set", group="check", key="exchange", value=value)
        assert "error" not in answer, answer
    for node in nodes:
        with Client(node.socket) as client:
            for owner in names:
                wait_until(
                    lambda c=client, o=owner: c.ask(verb="get", node=o, group="check", key="exchange").get("value") == value,
                    lambda n=node, o=owner: f"{n.name} has the new value of {o}:\n{logs_of(nodes)}",
                )
        wait_until(lambda n=node: names <= alive_names(n), lambda n=node: f"{n.name} sees {names} alive:\n{logs_of(nodes)}")


class DeathWatch:
    """Follows the events of nodes, to show that none of them ever declared a member dead."""

    def __init__(self, place, nodes=()):
        self.place = place
        self.streams = []
        for node in nodes:
            self.add(node)

    def add(self, node):
        stream = self.place.stream(node, "events")
        stream.expect_item(lambda item: item.get("event") == "snapshot", f"the events of {node.name} begin")
        self.streams.append((node, stream))

    def check(self):
        for node, stream in self.streams:
            assert stream.is_running or not node.is_running, f"the events of {node.name} ended early:\n{stream.text}"
            for _, item in stream.items():
                members = [item["member"]] if "member" in item else item.get("members", [])
                assert item.get("event") != "lagged", f"events of {node.name} were lost"
                assert all(member["status"] != "dead" for member in members), (
                    f"{node.name} declared a member dead: {item}\n{logs_of(node for node, _ in self.streams)}"
                )


class TLSCase(Case):
    """A test with its own folder and CA."""

    def setUp(self):
        super().setUp()
        self.folder = self.place.folder
        self.ca = Authority(self.folder)

    def member_flags(self, name, **options):
        return self.ca.issue(name, **options).flags(self.ca.certificate)

    def assert_refusal(self, node, after, reason, detail=""):
        """The node logs a refusal with this reason, and with a detail that matches the pattern."""
        line = wait_until(lambda: refusal_lines(node, after), lambda: f"{node.name} logs a refusal:\n{node.text}")[0]
        self.assertRegex(line, rf"\breason={reason}\b")
        self.assertRegex(line, re.compile(rf"\bdetail=.*{detail}", re.I))
        return line


class SharedTLSCase(TLSCase):
    """The tests of a class share one folder, one CA, and the nodes that its setUpClass starts."""

    @classmethod
    def setUpClass(cls):
        cls.place = Place()
        cls.addClassCleanup(cls.place.close)
        cls.folder = cls.place.folder
        cls.ca = Authority(cls.folder)

    def setUp(self):
        """Replaces the set-up of the base classes, which would make a new folder."""
