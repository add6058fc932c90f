# SPDX-License-Identifier: Apache-2.0
"""Reads the fuzzers' coverage in the lcov format from standard input, and fails if they have missed too much.

They must run 80% of the lines of each file in covered.txt, and dispatch each type of frame to its handler.
"""

import pathlib
import re
import sys

FOLDER = pathlib.Path(__file__).resolve().parent
SOURCES = FOLDER.parents[2] / "csrc"
DISPATCH = "engine/session/dispatch.c"
PERCENT_MIN = 80
HANDLER_CALL = re.compile(r"\b(?!receive_unknown)\w+\(e, link, (frame|&cursor)")


def line_counts(record: str) -> dict[int, int]:
    return {int(line): int(count) for line, count in re.findall(r"^DA:(\d+),(\d+)", record, re.MULTILINE)}


def missed_handlers(record: str) -> list[str]:
    counts = line_counts(record)
    # The count of a line with `case` includes the cases above it. That of its first branch does not.
    taken_cases = {int(line) for line in re.findall(r"^BRDA:(\d+),0,0,[1-9]", record, re.MULTILINE)}
    missed = []
    for number, line in enumerate((SOURCES / DISPATCH).read_text().splitlines(), 1):
        is_missed_case = "case GB_FRAME_" in line and number not in taken_cases
        is_missed_call = HANDLER_CALL.search(line) and not counts.get(number)
        if is_missed_case or is_missed_call:
            missed.append(f"{DISPATCH}:{number} was never reached: {line.strip()}")
    return missed


def main() -> int:
    records = dict(re.findall(r"^SF:[^\n]*/csrc/(\S+)\n(.*?)^end_of_record", sys.stdin.read(), re.MULTILINE | re.DOTALL))
    failures = missed_handlers(records.get(DISPATCH, ""))
    for name in re.findall(r"^src:\*/(\S+)", (FOLDER / "covered.txt").read_text(), re.MULTILINE):
        counts = line_counts(records.get(name, ""))
        missed = [line for line, count in counts.items() if count == 0]
        percent = 100 * (len(counts) - len(missed)) // max(len(counts), 1)
        print(f"{name}: {percent}% of {len(counts)} lines")
        if percent < PERCENT_MIN:
            failures.append(f"{name} is below {PERCENT_MIN}%; add a story to engine_seeds.py for the lines {missed}")
    for failure in failures:
        print(failure, file=sys.stderr)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
