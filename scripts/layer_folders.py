# SPDX-License-Identifier: Apache-2.0
"""The direction of includes and calls between the folders of the engine and of the transport.

This is a part of scripts/layers. It reads the source as text, which clang-format keeps regular
enough: a function definition starts in column 0 and its opening brace has a line of its own.
"""
import re
from collections.abc import Iterator, Mapping

# Folders from top to bottom. "" stands for the files directly in the layer's folder. A file may
# use its own folder and the folders after it.
ORDER = {
    "engine": ["", "session", "messaging", "traversal", "membership", "shared", "replication", "overlay", "core"],
    "transport": ["", "api", "node", "client", "inspect", "metrics", "store", "problems", "handoff", "net", "tls", "loop"],
}

# The end of a member closes its connections at once, because deferring that would reorder effects.
UPCALLS = {"link_close", "link_bye", "handshake_resume"}

DEFINITION = re.compile(r"^(?!static\b)\w[^(){};\n]*?\b(\w+)\([^{};]*\)\n\{", re.M)
STATIC = re.compile(r"^static\b[^(){};=]*?\b(\w+)\(", re.M)
INCLUDE = re.compile(r'^\s*#\s*include\s*"([^"]+)"')
NOT_A_USE = re.compile(r'"(?:\\.|[^"\\])*"|(?:\.|->)\w+')

# The path, the line number and a description.
Offence = tuple[str, int, str]


def place(path: str) -> tuple[str, str] | None:
    """The layer and the folder of a path below csrc/, or None if that layer has no folders."""
    parts = path.split("/")
    if parts[0] not in ORDER:
        return None
    return parts[0], parts[1] if len(parts) > 2 else ""


def is_above(path: str, layer: str, folder: str) -> bool:
    """Whether a path below csrc/ is in the same layer as the folder, and higher."""
    other = place(path)
    if other is None or other[0] != layer or other[1] not in ORDER[layer]:
        return False
    return ORDER[layer].index(other[1]) < ORDER[layer].index(folder)


def check_folders(sources: Mapping[str, list[str]]) -> Iterator[Offence]:
    """Checks C files, given as lines without comments under their paths, which start with csrc/."""
    defined_in = {
        name: path.removeprefix("csrc/")
        for path, lines in sources.items()
        for name in DEFINITION.findall("\n".join(lines))
    }
    for path, lines in sources.items():
        here = place(path.removeprefix("csrc/"))
        if here is None:
            continue
        layer, folder = here
        if folder not in ORDER[layer]:
            yield path, 1, f"folder {folder} is not listed in ORDER (scripts/layer_folders.py)"
            continue
        allowed = UPCALLS | set(STATIC.findall("\n".join(lines)))
        for number, line in enumerate(lines, 1):
            include = INCLUDE.match(line)
            if include and is_above(include[1], layer, folder):
                yield path, number, f"{folder}/ may not include {include[1]}, which is above it"
            for name in re.findall(r"\w+", NOT_A_USE.sub(" ", line)):
                owner = defined_in.get(name)
                if owner and name not in allowed and is_above(owner, layer, folder):
                    yield path, number, f"{folder}/ may not call {name} of {owner}, which is above it"
