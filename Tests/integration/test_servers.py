# SPDX-License-Identifier: Apache-2.0
"""The pages' recipes under the real servers, with requests that nothing retries. The stage `servers` puts them on the PATH."""

import contextlib
import http.client
import os
import random
import signal
import socket
import subprocess
import threading
import time

from goferbroke.client import Client
from recipes import recipes_of
from support import PATIENCE, ROOT, Case, interrupt, wait_until

PYTHON_RECIPES = recipes_of("sdk/python/SERVERS.md")
SETTLE_SECONDS = 1
SITE = "cart.example.com"
# Callers learn of a withdrawal late. On loopback they would not, and a server that did not settle would pass.
CALLER_LAG_SECONDS = 0.15
# It answers the health path, and is quick to import.
SMALL_APPLICATION = "from wsgiref.simple_server import demo_app as app"


def free_port():
    """Below the ports of nodes, and those that the system gives away."""
    while True:
        with contextlib.suppress(OSError), socket.create_server(("", random.randrange(10000, 20000))) as listener:
            return listener.getsockname()[1]


def connect(port):
    return contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE))


def answer_of(connection):
    response = connection.getresponse()
    text = response.read().decode().lower()
    if response.status != 200:
        raise AssertionError(f"{response.status} {text}")
    return text


def kill_group(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.popen.pid, signal.SIGKILL)


class Callers:
    """About 25 requests a second to the instances that `carts` picks."""

    def __init__(self, carts):
        self.carts = carts
        self.fallback = 0
        self.answers = []
        self.failures = []
        self.done = threading.Event()
        self.threads = [threading.Thread(target=self.call) for _ in range(4)]
        for thread in self.threads:
            thread.start()

    def call(self):
        while not self.done.wait(random.uniform(0, 0.02)):
            try:
                port = self.carts.pick(fallback=self.fallback).port
                time.sleep(CALLER_LAG_SECONDS)
                with connect(port) as connection:
                    connection.request("GET", "/", headers={"Host": SITE})
                    self.answers.append(answer_of(connection))
            except Exception as error:
                self.failures.append(repr(error))

    def close(self):
        self.done.set()
        for thread in self.threads:
            thread.join()


class RecipeCase(Case):
    # What a server's process returns after SIGTERM.
    statuses = (0,)

    def setUp(self):
        super().setUp()
        for name, text in PYTHON_RECIPES.items():
            self.place.file(name, text)
        del self.place.environment["PYTHONDONTWRITEBYTECODE"]  # Otherwise every worker would compile its imports.
        self.place.detect_only_crashes()
        self.edge = self.place.found("edge")
        self.node_port = free_port()
        self.start_node()
        self.client = self.enterContext(Client(self.edge.socket, timeout=PATIENCE))
        self.carts = self.client.follow_service("cart")
        self.servers = []

    def start_node(self):
        flags = ("--node-port", str(self.node_port), "--seed", self.edge.address, "--data-directory", str(self.place.folder / "data"))
        self.node = self.place.launch("web", *flags)
        self.node.expect(r"\bjoined .*members=")

    def logs(self):
        return "\n".join(line for server in self.servers for line in server.text.splitlines() if "GET /" not in line)

    def offered(self):
        return {instance.port for instance in self.carts.instances if instance.health.is_offered}

    def launch(self, command):
        port = free_port()
        variables = [f"PORT={port}", f"GOFER_NODE={self.node.socket}", f"HOME={self.place.folder}"]
        server = self.place.run(["setsid", "env", "-C", str(self.place.folder), *variables, "sh", "-c", f"exec {command}"])
        self.addCleanup(kill_group, server)
        server.port = port
        self.servers.append(server)
        return server

    def start(self, command):
        server = self.launch(command)
        wait_until(lambda: server.port in self.offered(), lambda: f"the server is offered:\n{server.text}")
        socket.create_connection(("127.0.0.1", server.port), PATIENCE).close()
        return server

    def expect(self, step, sale, count=8):
        """The next answers have the flag, and no request has failed."""
        answers = self.callers.answers
        goal = len(answers) + count

        def is_right():
            self.assertEqual(self.callers.failures[:3], [], f"{step}:\n{self.logs()}")
            return len(answers) >= goal and all(f"sale={sale}" in answer for answer in answers[-count:])

        wait_until(is_right, lambda: f"after {step}, all have {sale}: {answers[-count:]}\n{self.logs()}")

    def restart_node(self, server):
        interrupt(self.node, signal.SIGUSR2)
        self.start_node()
        self.expect("a restart of the node", "false")
        # After a crash the node inherits no instance, so this shows that the server announces it again.
        self.callers.fallback = 300
        self.node.kill()
        self.start_node()
        self.assert_exit(self.node.ask("wait", "--service", "cart", "--own"), 0)
        self.assert_exit(self.node.ask("shared", "set", "flags", "sale", "true", "--wait", "all"), 0)
        self.expect("a crash of the node and a changed flag", "true", count=20)
        wait_until(lambda: self.offered() == {server.port}, "the instance is back")
        self.callers.fallback = 0

    def stop_during_upload(self, server):
        left = 10_000
        with connect(server.port) as upload:
            upload.request("POST", "/", headers={"Host": SITE, "Content-Length": str(left)})
            server.send(signal.SIGTERM)
            deadline = time.monotonic() + PATIENCE
            offered_at = time.monotonic()
            while time.monotonic() < offered_at + SETTLE_SECONDS + 1.2:  # gevent's workers take up to 1 s to notice the stop.
                self.assertLess(time.monotonic(), deadline, f"the instance is still offered:\n{server.text}")
                if server.port in self.offered():
                    offered_at = time.monotonic()
                upload.send(b"x")
                left -= 1
                time.sleep(0.1)
            upload.send(b"x" * left)
            self.assertIn("sale=true", answer_of(upload))
        self.assertIn(server.end(), self.statuses, server.text)

    def check(self, command, also=lambda server: None):
        old = self.start(command)
        self.callers = Callers(self.carts)
        self.addCleanup(self.callers.close)
        self.restart_node(old)
        also(old)
        self.start(command)
        self.stop_during_upload(old)
        self.expect("a deployment", "true")
        self.callers.close()
        self.assertEqual(self.callers.failures, [], self.logs())
        self.assertNotRegex(self.logs(), "Traceback|loopback|MonkeyPatchWarning|cannot check|no lifespan event")


def command_of(server, flags=""):
    return f"{PYTHON_RECIPES[server].strip()} {flags}"


class GunicornTests(RecipeCase):
    def replace_workers(self, server):
        wait_until(lambda: "Autorestarting" in server.text, "a worker is recycled")
        server.send(signal.SIGHUP)
        server.expect("Worker exiting", after=server.expect("Hang up")[0])
        self.expect("SIGHUP", "true")

    def test_sync(self):
        self.check(command_of("gunicorn"))

    def test_sync_preloaded_with_recycled_workers_and_a_reload(self):
        self.check(command_of("gunicorn", "--preload --max-requests 15"), self.replace_workers)

    def test_threads(self):
        self.check(command_of("gunicorn", "--threads 4"))

    def test_threads_preloaded(self):
        self.check(command_of("gunicorn", "--threads 4 --preload"))

    def test_sigterm_to_the_whole_group_fails_no_request_even_after_a_reload(self):
        server = self.start(command_of("gunicorn", "--preload --workers 1"))
        server.send(signal.SIGHUP)
        server.expect("Worker exiting")
        self.callers = Callers(self.carts)
        self.addCleanup(self.callers.close)
        self.expect("SIGHUP", "false", count=1)
        self.callers.close()
        os.killpg(server.popen.pid, signal.SIGTERM)
        time.sleep(CALLER_LAG_SECONDS)
        with connect(server.port) as connection:
            connection.request("GET", "/")
            self.assertIn("sale=false", answer_of(connection))
        self.assertEqual(server.end(), 0)
        self.assertEqual(server.text.count("Booting worker"), 2, server.text)

    def test_ctrl_c_boots_no_further_worker(self):
        self.place.file("cart.py", SMALL_APPLICATION)
        server = self.start(command_of("gunicorn", "--workers 1"))
        os.killpg(server.popen.pid, signal.SIGINT)
        self.assertEqual(server.end(), 0)
        self.assertEqual(server.text.count("Booting worker"), 1, server.text)

    def test_an_application_that_fails_to_import_is_never_offered(self):
        self.place.file("cart.py", "import time\ntime.sleep(0.5)\nraise ValueError")
        server = self.launch(command_of("gunicorn", "--workers 1"))
        wait_until(lambda: self.offered() or not server.is_running, "gunicorn gives up")
        self.assertEqual(self.offered(), set())

    def test_the_instance_follows_a_reload_to_another_port(self):
        self.place.file("cart.py", SMALL_APPLICATION)
        server = self.start("gunicorn cart:app")
        port = free_port()
        self.place.file("gunicorn.conf.py", PYTHON_RECIPES["gunicorn.conf.py"] + f"bind = '127.0.0.1:{port}'")
        server.send(signal.SIGHUP)
        wait_until(lambda: self.offered() == {port}, self.logs)


DJANGO_APPLICATION = f"""
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path
from goferbroke.client import Client

sale = Client(reconnect=True, allow_stale=True).follow("flags", "sale", False)
settings.configure(ALLOWED_HOSTS=[{SITE!r}], ROOT_URLCONF=__name__, MIDDLEWARE=["django.middleware.common.CommonMiddleware"])
urlpatterns = [
    path("", lambda request: HttpResponse(f"sale={{sale.value}} bytes={{len(request.body)}}")),
]
{PYTHON_RECIPES["django-urls"]}
app = get_wsgi_application()
"""


class DjangoTests(RecipeCase):
    """A long run has them twice, with gunicorn 23 and with the newest."""

    def setUp(self):
        super().setUp()
        self.place.file("cart.py", DJANGO_APPLICATION)

    def test_the_hook_with_a_host(self):
        self.place.file("gunicorn.conf.py", PYTHON_RECIPES["django-gunicorn.conf.py"])
        self.check(command_of("gunicorn"))

    def test_the_proxy_has_the_recipe_that_test_service_recipes_runs(self):
        self.assertIn(PYTHON_RECIPES["haproxy.cfg"].replace("_cart._tcp", "_web._tcp"), (ROOT / "docs/build/PROXIES.md").read_text())

    def wrapped(self, flags=""):
        self.place.file("empty.py", "")
        return f"python -m goferbroke.servers --health-path /health {flags} cart $PORT " + command_of("gunicorn", "-c empty.py --workers 1")

    def test_the_wrapper_with_a_host(self):
        self.start(self.wrapped(f"--health-host {SITE}"))

    def test_without_a_host_the_instance_is_listed_with_the_cause_and_the_site_answers(self):
        servers = [self.launch(command_of("gunicorn", "--workers 1")), self.launch(self.wrapped())]
        wanted = {("failing", f"HTTP status 400 (Host: 127.0.0.1:{server.port})") for server in servers}
        wait_until(lambda: {(each.health, each.output) for each in self.carts.instances} == wanted, lambda: f"{self.carts.instances}")
        for server in servers:
            with connect(server.port) as connection:
                connection.request("GET", "/", headers={"Host": SITE})
                self.assertIn("sale=false", answer_of(connection))
        # gunicorn logs a TLS handshake as an invalid request.
        self.assertEqual([server.text.count("Invalid request") for server in servers], [0, 1], self.logs())


class GeventTests(RecipeCase):
    def test_gevent(self):
        self.check(command_of("gunicorn", "--worker-class gevent"))

    def test_preloaded(self):
        self.check(command_of("gunicorn", "--worker-class gevent --preload"))

    def test_preloaded_and_patched_before_the_fork(self):
        self.place.file("cart.py", "from gevent import monkey\nmonkey.patch_all()\n" + PYTHON_RECIPES["cart.py"])
        self.check(command_of("gunicorn", "--worker-class gevent --preload"))

    def test_a_tls_port_gets_no_empty_connections_after_the_start(self):
        self.place.file("cart.py", SMALL_APPLICATION)
        self.assert_exit(self.place.gofer("cert", "init", "--cluster", self.place.cluster_name, "--dir", "ca"), 0)
        self.start(command_of("gunicorn", "--worker-class gevent --workers 1 --certfile ca/ca.crt --keyfile ca/ca.key"))
        [instance] = self.carts.instances
        self.assertEqual([check.kind for check in instance.checks], ["https"])


class UwsgiTests(RecipeCase):
    def test_uwsgi(self):
        self.check(command_of("uwsgi"))


class UvicornTests(RecipeCase):
    statuses = (0, -signal.SIGTERM)  # A single worker raises the signal again when it has stopped.

    def test_one_worker(self):
        self.check(command_of("uvicorn"))

    def test_two_workers(self):
        # On a busy machine, uvicorn would kill a worker that is slow to start.
        self.check(command_of("uvicorn", "--workers 2 --timeout-worker-healthcheck 60"))


HANGING_ROUTE = """
import os, time

@app.get("/hang")
{kind} hang():
    print("hanging", flush=True)
    while os.path.exists("hang"):
        time.sleep(0.05)
    return "done"
"""
# Nothing listens there, so the node refuses the checks, and the announcing process runs them on loopback.
UNREACHED_ADDRESS = "127.0.0.3"


class HealthTests(RecipeCase):
    """Each test runs its servers side by side, because it mostly waits."""

    def expect_offered(self, servers):
        wait_until(lambda: self.offered() == {server.port for server in servers}, lambda: f"{self.carts.instances}\n{self.logs()}")

    def expect_failing(self):
        wanted = ["failing"] * len(self.servers)
        wait_until(lambda: [each.health for each in self.carts.instances] == wanted, lambda: f"{self.carts.instances}\n{self.logs()}")

    def stay_offered(self, seconds):
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            self.assertEqual(self.offered(), {server.port for server in self.servers}, self.carts.instances)
            time.sleep(0.02)

    def fallback_warnings(self):
        return [server.text.count("the node cannot check the server") for server in self.servers]

    @contextlib.contextmanager
    def hanging(self):
        marker = self.place.file("hang", "")
        began_at = time.monotonic()
        connections = [self.enterContext(connect(server.port)) for server in self.servers]
        for connection in connections:
            connection.request("GET", "/hang")
        for server in self.servers:
            server.expect("hanging", after=began_at)
        yield
        os.remove(marker)
        for connection in connections:
            self.assertIn("done", answer_of(connection))

    def test_a_hung_server_is_withdrawn_until_it_answers_but_not_for_a_short_stall(self):
        self.place.file("main.py", PYTHON_RECIPES["main.py"] + HANGING_ROUTE.format(kind="async def"))
        self.place.file("cart.py", PYTHON_RECIPES["cart.py"] + HANGING_ROUTE.format(kind="def"))
        self.place.file("uwsgi.ini", PYTHON_RECIPES["uwsgi.ini"].replace("0.0.0.0", "127.0.0.1").replace("processes = 2", "processes = 1"))
        self.start(command_of("uvicorn"))
        self.start(command_of("gunicorn", "--workers 1 --timeout 0"))
        self.start(command_of("uwsgi").replace(" cart ", f" --address {UNREACHED_ADDRESS} cart "))
        with self.hanging():
            self.stay_offered(3)
        self.stay_offered(0.5)
        with self.hanging():
            self.expect_failing()
        self.expect_offered(self.servers)
        self.assertEqual(self.fallback_warnings(), [0, 0, 1])

    def test_a_closed_port_is_withdrawn_until_it_opens_without_a_health_path(self):
        self.place.file("small.py", "from starlette.responses import Response\napp = Response()")
        uvicorn = "uvicorn small:app --port $PORT --lifespan off"
        self.place.file("twice.sh", f"{uvicorn} --limit-max-requests 1\nuntil [ -e open ]; do sleep 0.1; done\nexec {uvicorn}")
        for flags in ("", f"--address {UNREACHED_ADDRESS}"):
            self.start(f"python -m goferbroke.servers {flags} cart $PORT sh twice.sh")
        for server in self.servers:
            with connect(server.port) as connection:
                connection.request("GET", "/")
                answer_of(connection)
        self.expect_failing()
        self.place.file("open", "")
        self.expect_offered(self.servers)
        self.assertEqual(self.fallback_warnings(), [0, 1])


class GoTests(RecipeCase):
    def test_net_http(self):
        source = self.place.file("main.go", recipes_of("sdk/go/client/README.md")["main.go"])
        program = self.place.folder / "cart"
        subprocess.run(["go", "build", "-o", program, source], cwd=ROOT / "sdk/go", check=True)
        self.check(program)


class HummingbirdTests(RecipeCase):
    def test_hummingbird(self):
        self.check(os.environ["HUMMINGBIRD_RECIPE"])
