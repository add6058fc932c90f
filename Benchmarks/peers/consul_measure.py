# SPDX-License-Identifier: Apache-2.0
"""The phase consul-api: the same requests to three gofer nodes and to three Consul servers."""

import concurrent.futures
import itertools
import json
import math
import pathlib
import random
import signal
import time
import typing
from collections.abc import Callable

import measure
from cluster import Node
from consul_clusters import TOKEN, APICluster, Client, api_port, call
from writes import output

PHASE = "consul-api"
CONNECTIONS = 16
HEALTH = "health/service/web?passing"
REGISTER = "agent/service/register"


def phase(cluster: APICluster, samples: measure.Samples, plan: measure.Plan, start: Callable[[], None]) -> None:
    def add(name: str, value: float, mode: str = "default") -> None:
        vars(samples).setdefault(f"{name} {mode}", []).append(value)

    start()
    register_instances(cluster)
    cluster.listen(plan.warm_seconds)
    for node in cluster.nodes:
        add("idle", resident_bytes(node))
    pairs = list(itertools.permutations(cluster.nodes, 2))
    for kind, mode in itertools.product(("key", "service"), cluster.read_modes):
        # Only whole rounds, because Consul's time depends on which node is the leader.
        for number in measure.trials(math.ceil(plan.updates[0] / len(pairs)), plan.updates[1] and plan.updates[1] / 2):
            for writer, watcher in pairs:
                add(kind, change(cluster, writer, watcher, kind, mode, number), mode)
    for _, mode in itertools.product(range(plan.reads), cluster.read_modes):
        add("reads", read_rate(cluster, mode, plan.read_seconds), mode)
    add("loaded", resident_bytes(cluster.leader()))
    for _ in range(plan.kills[0]):
        add("killed", kill_and_restart(cluster))


def resident_bytes(node: Node) -> int:
    memory: Callable[[], tuple[int, int]] = node.memory
    return memory()[1]


def with_mode(path: str, mode: str) -> str:
    return path if mode == "default" else f"{path}&{mode}"


def instance(node: Node) -> str:
    return f"web-{node.name}"


def lists(nodes: list[Node]) -> Callable[[bytes], bool]:
    """Tests whether a health answer has exactly the instances of these nodes."""
    return lambda body: sorted(entry["Service"]["ID"] for entry in json.loads(body)) == sorted(map(instance, nodes))


def register_instances(cluster: APICluster) -> None:
    for node in cluster.nodes:
        call(node, REGISTER, {"Name": "web", "ID": instance(node), "Port": 80, "Check": {"TTL": "1h"}})
        call(node, f"agent/check/update/service:{instance(node)}", {"Status": "passing"})
    cluster.await_answer(HEALTH, lists(cluster.nodes))


def watch(cluster: APICluster, node: Node, path: str, action: Callable[[], None], wanted: Callable[[bytes], bool], limit: float) -> float:
    """Seconds from the action until a query that was already waiting has the wanted answer; infinity beyond the limit."""
    with Client(node) as client:
        if wanted(client.call(path)):
            raise OSError(f"{node.name} gave the expected answer to {path} before the change")
        client.sendall(client.encode(f"{path}&index={client.index}"))
        # The query must arrive first. The pause is random, so that changes hit different points of a product's timers.
        cluster.listen(random.uniform(0.02, 0.07))
        begin = time.monotonic()
        action()
        while (left := begin + limit - time.monotonic()) > 0:
            client.settimeout(left)
            try:
                body = client.receive()
            except TimeoutError:
                break
            seconds = time.monotonic() - begin
            if wanted(body):
                return seconds
            client.sendall(client.encode(f"{path}&index={client.index}"))
    return math.inf


def change(cluster: APICluster, writer: Node, watcher: Node, kind: str, mode: str, number: int) -> float:
    # Each pair has its own key and service, so that a late update from the previous trial does not end the query.
    name, text = f"{writer.name}-to-{watcher.name}", f"update-{number:04}"
    path = with_mode(f"kv/{name}?raw" if kind == "key" else f"health/service/{name}?passing", mode)

    def write(value: str) -> tuple[str, object]:
        return (f"kv/{name}", value) if kind == "key" else (REGISTER, {"Name": name, "Port": 80, "Tags": [value]})

    if number == 0:
        call(writer, *write("initial"))
        cluster.await_answer(path, lambda body: b"initial" in body)
    with Client(writer) as client:
        request, wanted = client.encode(*write(text)), text.encode()
        seconds = watch(cluster, watcher, path, lambda: client.sendall(request), lambda body: wanted in body, measure.UPDATE_SECONDS_MAX)
        client.receive()
    return seconds


def read_rate(cluster: APICluster, mode: str, seconds: int) -> float:
    """Health reads a second. One wrong answer fails the phase."""
    url = f"http://127.0.0.1:{api_port(cluster.leader())}/v1/{with_mode(HEALTH, mode)}"
    script = str(pathlib.Path(__file__).with_name("consul_reads.lua"))
    words = ["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{seconds}s", "-H", f"X-Consul-Token: {TOKEN}", "-s", script, url]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(output, [*words, "--", *map(instance, cluster.nodes)])
        while not running.done():
            cluster.listen(0.1)  # a node would block on a full log pipe
    counts = json.loads(running.result().splitlines()[-1])
    if counts["errors"] or not 0 < counts["correct"] == counts["answers"]:
        raise OSError(f"some reads of {url} failed or lacked an instance: {counts}")
    return float(counts["correct"] / counts["seconds"])


def kill_and_restart(cluster: APICluster) -> float:
    """Seconds from SIGKILL of a follower until the leader's watcher has only the other instances."""
    cluster.listen(random.uniform(2, 3))
    leader = cluster.leader()
    victim = next(node for node in reversed(cluster.nodes) if node is not leader)
    is_gone = lists([node for node in cluster.nodes if node is not victim])
    seconds = watch(cluster, leader, HEALTH, lambda: cluster.signal(victim, signal.SIGKILL), is_gone, measure.DEATH_SECONDS_MAX)
    process: typing.Any = victim.process
    process.wait()
    while not process.stdout.closed:
        cluster.listen(0.1)
    victim.is_killed = False
    cluster.launch(victim)
    cluster.await_answer("catalog/nodes", lambda body: len(json.loads(body)) == len(cluster.nodes))
    register_instances(cluster)
    return seconds
