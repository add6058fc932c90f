# SPDX-License-Identifier: Apache-2.0
"""Runs the `console` blocks of the README and of pages in docs, each page in one shell. test_examples.py runs those of the guide.

A line that starts with "$ " is a command, "> " continues it, and other lines are its output. Every command must succeed.
In the output, "…" stands for any text, a number for any number, and a space for any run of white space.
The command reference is compared with the help of the commands.
RELEASE_0_4_GOFER to RELEASE_0_6_GOFER name the released executables for the rollback.

With MANUAL_ON_HOST=1 the commands use the machine's own network. That suits the README on a disposable machine without namespaces.
"""

import os
import re
import shlex
import signal
import subprocess
import threading
import unittest

import network
from recipes import recipes_of
from support import GOFER, PATIENCE, ROOT, Case, wait_until

# The machines of the manual. Here they are addresses of one host in a network namespace.
ADDRESSES = ("10.0.0.7", "10.0.0.8", "10.0.0.9")
PAGE_SECONDS = 10 * PATIENCE


def commands_of(page):
    """Pairs of a command and the lines of output that the page shows for it."""
    commands = []
    for block in re.findall(r"^```console\n(.*?)^```$", (ROOT / page).read_text(), re.M | re.S):
        for line in block.splitlines():
            if line.startswith("$ "):
                commands.append([line[2:], []])
            elif line.startswith("> "):
                commands[-1][0] += "\n" + line[2:]
            else:
                commands[-1][1].append(line)
    return commands


def matches(shown, output):
    text = " ".join(" ".join(shown).split())
    # A bare number is a value that the page has set, so it must be exact.
    pattern = text if text.isdigit() else re.sub(r"\d+", r"\\d+", re.escape(text)).replace("…", ".*")
    return re.fullmatch(pattern, " ".join(output.split())) is not None


class ShellCase(Case):
    def isolate(self):
        """The words that run a command in a network of its own, because the pages use fixed ports and addresses."""
        reason = network.obstacle()
        if reason:
            self.skipTest(f"the commands of the manual are not run: {reason}")
        hosts = network.Network(1)
        self.addCleanup(hosts.close)
        for address in ADDRESSES:
            subprocess.run([*hosts.inside(1), "ip", "address", "add", f"{address}/32", "dev", "lo"], check=True)
        return hosts.inside(1)

    def setUp(self):
        inside = [] if os.environ.get("MANUAL_ON_HOST") else self.isolate()
        super().setUp()
        path = f"{os.path.dirname(os.path.abspath(GOFER))}:{os.environ['PATH']}"
        self.shell = subprocess.Popen(
            [*inside, "bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
            cwd=self.place.folder, env={**self.place.environment, "PATH": path}, start_new_session=True,
        )
        watchdog = threading.Timer(PAGE_SECONDS, self.kill_shell)
        watchdog.start()
        self.addCleanup(self.shell.communicate)
        self.addCleanup(self.kill_shell)
        self.addCleanup(watchdog.cancel)

    def kill_shell(self):
        """Also kills the nodes, which are in the shell's process group."""
        os.killpg(self.shell.pid, signal.SIGKILL)

    def execute(self, command):
        """The exit status and everything that the command printed."""
        self.shell.stdin.write(f"eval {shlex.quote(command)} </dev/null >output 2>&1; echo $?\n")
        self.shell.stdin.flush()
        status = self.shell.stdout.readline()
        self.assertTrue(status, f"the shell ended during: {command}")
        return int(status), (self.place.folder / "output").read_text()

    def check(self, command, shown):
        last = None

        def succeeds():
            nonlocal last
            last = self.execute(command)
            return last[0] == 0 and (not shown or matches(shown, last[1]))

        if shown:
            # Commands with output only read, so they can be repeated until gossip has arrived.
            wait_until(succeeds, lambda: f"$ {command}\nprints {shown}, but it gave {last}")
        else:
            self.assertTrue(succeeds(), f"$ {command}\n{last}")

    def run_page(self, page, more_than=10):
        commands = commands_of(page)
        self.assertGreater(len(commands), more_than)
        for command, shown in commands:
            self.check(command, shown)


class ManualTests(ShellCase):
    def test_the_readme(self):
        self.run_page("README.md")

    def test_the_example_in_the_help(self):
        text = self.place.gofer("--help").output
        printed = ""
        for command in re.findall(r"^  ((?:gofer|export) .*)", text, re.M):
            status, output = self.execute(f"{command} >>nodes.log 2>&1 &" if command.startswith("gofer node") else command)
            self.assertEqual(status, 0, f"$ {command}\n{output}")
            printed += output
        self.assertRegex(printed, r"(?s)2 alive.*\nweb +web-2 .* healthy\n.*\non\n$")
        fetch = "import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1]).headers.get_content_type())"
        url = re.search(r"http://\S+", text)[0]
        self.check(f"no_proxy=localhost python3 -c '{fetch}' {url}", ["text/html"])

    def test_the_page_on_the_command_line(self):
        self.run_page("docs/start/COMMAND-LINE.md")

    def test_the_page_on_shared_values(self):
        self.run_page("docs/build/SHARED-VALUES.md")

    def test_the_services_page(self):
        self.run_page("docs/build/SERVICES.md")

    def test_the_first_request_of_the_client_protocol(self):
        program = self.place.file("first.py", recipes_of("docs/reference/CLIENT.md")["first.py"])
        self.check("gofer node --name web-1 --client-socket ./node.sock > web-1.log &", [])
        self.check(f"python3 {program}", ["web-1"])

    def test_the_dns_page(self):
        self.run_page("docs/reference/DNS.md", more_than=3)

    def test_the_handlers_page(self):
        self.run_page("docs/build/HANDLERS.md", more_than=3)

    def test_the_security_page(self):
        self.run_page("docs/operate/SECURITY.md")

    def test_the_deployment_page(self):
        self.check("previous=gofer", [])
        self.run_page("docs/operate/INSTALL.md")


class ReleasedRollbackTests(ShellCase):
    def roll_back(self, release):
        released = os.environ.get(f"RELEASE_{release.replace('.', '_')}_GOFER")
        if not released:
            self.skipTest("tests with a released gofer run in scripts/test long mixed-releases")
        self.check(f"previous={shlex.quote(os.path.abspath(released))}", [])
        commands = commands_of("docs/operate/INSTALL.md")
        for command, shown in commands:
            if command.startswith("kill -9"):
                # With so many instances, the drain goes to services.journal.
                self.check(f"gofer services add a1=7000 {'a' * 50}{{2..300}}=7000 --node web-3", [])
                self.check("test $(wc -c < web-3/services) -gt 16384 && gofer services drain a1 --node web-3", [])
            self.check(command, shown)
        self.assert_all_is_kept(release)

        [start] = (command for command, _ in commands if command.startswith('"$previous" node'))
        self.check("gofer leave --node web-3; wait $!", [])
        self.check("rm -r web-3 && gofer restore rollback.tar --data-directory web-3", [])
        self.check(start, [])
        self.assert_all_is_kept(release)

    def assert_all_is_kept(self, release):
        self.check("gofer wait --node web-3 --members 3 --synced", [])
        self.check(f"gofer get web-3 system version --node web-3 | grep -Fx {release}.0", ["…"])
        self.check("gofer get web-3 limits rate --node web-3", ["100"])
        self.check("gofer shared get limits total --node web-3", ["500"])
        for health, count in (("healthy", "300"), ("draining", "2")):
            self.check(f"gofer services --node web-3 | grep -c 'web-3 .* {health}'", [count])

    def test_release_0_4(self):
        self.roll_back("0.4")

    def test_release_0_5(self):
        self.roll_back("0.5")

    def test_release_0_6(self):
        self.roll_back("0.6")


class ListingTests(unittest.TestCase):
    """The Swift code on a page is that of an example, which the stage `examples` builds and runs."""

    def assert_shows(self, page, *files):
        shown = re.findall(r"^```swift\n(.*?)^```$", (ROOT / page).read_text(), re.M | re.S)
        self.assertEqual(shown, [re.sub(r"// SPDX.*\n", "", (ROOT / "Examples" / file).read_text()).lstrip() for file in files])

    def test_the_readme(self):
        self.assert_shows("README.md", "swift/Sources/Hello/main.swift")

    def test_the_guide(self):
        files = ("Package.swift", "Sources/Tally.swift", "Sources/main.swift", "Tests/TallyTests.swift")
        self.assert_shows("docs/start/GUIDE.md", *(f"poll/{file}" for file in files))


class CommandReferenceTests(unittest.TestCase):
    def test_the_page_matches_the_help(self):
        command = [ROOT / "scripts/commands-page", GOFER, "--check"]
        result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
        self.assertEqual(result.returncode, 0, result.stderr)
