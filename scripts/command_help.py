# SPDX-License-Identifier: Apache-2.0
"""Reads the help of all commands of `gofer`, for scripts/manpages and scripts/commands-page."""

import json
import subprocess
from collections.abc import Iterator
from typing import Any

# A command or an argument, as ArgumentParser's --experimental-dump-help describes it.
Help = dict[str, Any]


def shown(command: Help, key: str) -> list[Help]:
    """Returns the command's "arguments" or "subcommands", without the hidden ones."""
    return [item for item in command.get(key, []) if item["shouldDisplay"] and item.get("commandName") != "help"]


def commands(gofer: str) -> Iterator[tuple[list[str], Help]]:
    """Yields the words and the help of each command, a parent before its subcommands. The first is `gofer` itself."""

    def walk(command: Help, parents: list[str]) -> Iterator[tuple[list[str], Help]]:
        words = [*parents, command["commandName"]]
        yield words, command
        for subcommand in shown(command, "subcommands"):
            yield from walk(subcommand, words)

    return walk(json.loads(subprocess.check_output([gofer, "--experimental-dump-help"]))["command"], [])


def option_names(argument: Help) -> list[str]:
    return [("--" if name["kind"] == "long" else "-") + name["name"] for name in argument["names"]]


def value_name(argument: Help) -> str:
    return str(argument.get("valueName", "value")).upper()


def description(argument: Help) -> str:
    """Returns the argument's help on one line, with its possible values and its default."""
    parts = [argument.get("abstract", ""), argument.get("discussion", "")]
    if values := argument.get("allValues"):
        parts.append(f"Values: {', '.join(values)}.")
    if argument["kind"] != "flag" and (default := argument.get("defaultValue")):
        parts.append(f"Default: {default}.")
    return " ".join(" ".join(parts).split())
