# SPDX-License-Identifier: Apache-2.0
"""The Python program of Benchmarks/sdks/run, which describes what it does."""

import sys
import time

import goferbroke

READS = 50_000
VALUE = 1234567890123


def main() -> None:
    with goferbroke.Node("owner", port=0) as owner:
        owner.set("shop", "visitors", VALUE, type=goferbroke.ValueType.INT64)
        with goferbroke.Node("reader", port=0, seeds=[f"127.0.0.1:{owner.port}"]) as reader:
            reader.wait_synced()
            for _line in sys.stdin:
                begin = time.process_time_ns()
                for _ in range(READS):
                    found = reader.get("shop", "visitors", member="owner")
                nanoseconds = time.process_time_ns() - begin
                if found != VALUE:
                    sys.exit(f"read {found!r} instead of {VALUE}")
                print(nanoseconds / READS, flush=True)


if __name__ == "__main__":
    main()
