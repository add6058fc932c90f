# SPDX-License-Identifier: Apache-2.0
"""The folders of Sources/GoferBroke, which scripts/layers checks.

Files of one module do not import each other, so this goes by the names of top-level types and
functions. It does not see a member that an extension in a higher folder adds to a lower type.
"""

import re
from collections.abc import Iterator

MODULE = "Sources/GoferBroke/"

# A folder may use itself and those to its left.
FOLDERS = ["Support", "Model", "Bridge", "Streams", "Cluster", "ClientProtocol", "Diagnosis", "Node", "Client"]

MODIFIERS = r"(?:(?:@\w+(?:\(\w+\))?|public|package|internal|final|indirect) )*"
TYPE = r"struct|class|enum|protocol|actor|typealias"
TOP_LEVEL = re.compile(rf"{MODIFIERS}(?:{TYPE}|func) (\w+)")
ANY_TYPE = re.compile(rf"\b(?:{TYPE}) (\w+)")
NAME = re.compile(r"(?<![.\w])\w+")
TEXT = re.compile(r'//.*|"(?:[^"\\]|\\.)*"')
INTERPOLATION = re.compile(r"\\\(([^)]*)")

# Path, line, whether it is refused.
SELF_TEST = [
    (MODULE + "Node/High.swift", "public final class High { let low: Low }", False),
    (MODULE + "Model/Low.swift", 'struct Low { let a = "High" }  // High', False),
    (MODULE + "Model/Nested.swift", "struct A { enum High {}; let a: High }", False),
    (MODULE + "Model/Upward.swift", "let a: High", True),
    (MODULE + "Bridge/Deep/Upward.swift", "extension High {}", True),
    (MODULE + "Streams/Upward.swift", 'let a = "\\(High.name)"', True),
    (MODULE + "Elsewhere/A.swift", "let a = 1", True),
    (MODULE + "Loose.swift", "let a = 1", True),
]


def code_in(text: re.Match[str]) -> str:
    return " ".join(["", *INTERPOLATION.findall(text[0]), ""]) if text[0][0] == '"' else ""


def check_swift_folders(sources: dict[str, list[str]]) -> Iterator[tuple[str, int, str]]:
    """Takes the lines of the module's files, and yields path, line number and problem."""
    ranks = {}
    for path in sources:
        folder = path[len(MODULE):].split("/")[0]
        if folder in FOLDERS:
            ranks[path] = FOLDERS.index(folder)
        elif not folder.endswith(".docc"):
            yield path, 1, "this file is in no layer (scripts/layer_swift.py, FOLDERS)"
    homes = {found[1]: rank for path, rank in ranks.items() for line in sources[path]
             if (found := TOP_LEVEL.match(line))}
    for path, rank in ranks.items():
        lines = [TEXT.sub(code_in, line) for line in sources[path]]
        own = set(ANY_TYPE.findall("\n".join(lines)))
        for number, line in enumerate(lines, 1):
            for name in sorted(set(NAME.findall(line)) - own):
                if homes.get(name, 0) > rank:
                    yield path, number, f"{name}: {FOLDERS[rank]} may not use {FOLDERS[homes[name]]}"
