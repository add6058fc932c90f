# SPDX-License-Identifier: Apache-2.0
"""Pipelined writes through the Unix socket of one node. Each product's own benchmark client makes them."""

import csv
import json
import pathlib
import subprocess
import time

FIGURE = "pipelined_set_per_s"


def output(words: list[str]) -> str:
    done = subprocess.run(words, capture_output=True, text=True, check=False, timeout=120)
    if done.returncode != 0:
        raise OSError(f"{' '.join(words)} exited with {done.returncode}: {done.stderr.strip()[:300]}")
    return done.stdout


def gofer_rate(executable: str) -> float:
    """Writes a second."""
    figures = json.loads(output([executable, "bench", "client", "--json"]))
    if not isinstance(figures.get(FIGURE), int | float):
        raise OSError(f'gofer bench client reported no number for "{FIGURE}"; its figures are {", ".join(figures)}')
    return float(figures[FIGURE])


def redis_rate(folder: pathlib.Path) -> float:
    """Writes a second, on a server that is not in cluster mode."""
    socket = folder / "redis.sock"
    socket.unlink(missing_ok=True)
    words = ["setpriv", "--pdeathsig", "KILL", "--", "redis-server", "--port", "0", "--unixsocket", str(socket), "--dir", str(folder)]
    with subprocess.Popen(words, stdout=subprocess.DEVNULL) as server:
        try:
            deadline = time.monotonic() + 30
            while not socket.exists():
                if server.poll() is not None or time.monotonic() > deadline:
                    raise OSError(f"redis-server did not open {socket}")
                time.sleep(0.05)
            table = output(["redis-benchmark", "-s", str(socket), "-t", "set", "-P", "64", "-c", "1", "-n", "1000000", "--csv"])
        finally:
            server.kill()
    return float(next(csv.DictReader(table.splitlines()))["rps"])
