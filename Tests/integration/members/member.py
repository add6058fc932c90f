# SPDX-License-Identifier: Apache-2.0
"""The Python member of test_sdks.py, which describes what it does."""

import pathlib
import sys

import goferbroke

sys.path.insert(0, str(pathlib.Path(__file__).parents[1]))
from test_sdks import describe, values_of  # noqa: E402


def main(name, seed, ca, certificate, key):
    tls = goferbroke.TLS(ca_file=ca, cert_file=certificate, key_file=key)
    with goferbroke.Node(name, cluster="test", host="127.0.0.1", port=0, seeds=[seed], tls=tls) as node:

        def read(request):
            entries = [entry for group in ("low", "high") for entry in node.entries(group, member=request.payload.decode())]
            return "\n".join(describe(entry.group, entry.type.name.lower(), entry.value) for entry in entries)

        events = node.member_events()
        for (group, kind), value in values_of(name).items():
            node.set(group, kind, value, type=goferbroke.ValueType[kind.upper()])
        node.serve("read", read)
        print("ready", flush=True)
        for event in events:
            if event.member.status is goferbroke.Status.DEAD:
                print("dead", event.member.name, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
