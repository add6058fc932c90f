# SPDX-License-Identifier: Apache-2.0
"""Builds the small C libraries of this folder."""

import pathlib
import subprocess


def build_library(name, folder):
    source = pathlib.Path(__file__).with_name(f"{name}.c")
    library = f"{folder}/{name}.so"
    subprocess.run(["gcc", "-O2", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library, source], check=True)
    return library
