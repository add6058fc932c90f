# SPDX-License-Identifier: Apache-2.0
"""Builds the images for the Kubernetes tests with Buildah, and keeps them until their inputs change.

Each Dockerfile's last stage runs on a minimal Debian. GOFER, STOREFRONT and PRICES take the place of the build stages.
"""

import hashlib
import os
import pathlib
import re
import shutil
import tempfile
from contextlib import ExitStack

from bare_debian import CACHE, BareDebian, output
from guest import DOCKERFILE, last_stage
from support import GOFER, ROOT

REGISTRY = "registry.invalid"
PAUSE = """#include <signal.h>
#include <unistd.h>
int main(void) { signal(SIGTERM, _exit); pause(); }
"""


def copy(source, target):
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, target)


def foreign_libraries(program):
    """The program's libraries that no Debian package provides, such as Swift's runtime."""
    paths = re.findall(r"=> (/\S+)", output("ldd", program))
    return [path for path in paths if "/x86_64-linux-gnu/" not in path]


def fill_context(context):
    """Puts the images' files into the folder, and returns each image's Dockerfile."""
    copy(ROOT / "LICENSE", context / "LICENSE")
    for folder in ("Examples/shop/cart", "sdk/python/src/goferbroke"):
        shutil.copytree(ROOT / folder, context / folder, ignore=shutil.ignore_patterns("__pycache__", "*.so"))
    (context / "shop/out/shop").mkdir(parents=True)
    (context / "gofer").mkdir()
    (context / "gofer/THIRD-PARTY-NOTICES").touch()
    assert not foreign_libraries(GOFER), "GOFER must come from scripts/package, which links Swift's runtime in"
    assert not foreign_libraries(os.environ["PRICES"]), "PRICES must be built with --static-swift-stdlib"
    output("strip", "-o", context / "gofer/gofer", GOFER)
    for name in ("storefront", "prices"):
        output("strip", "-o", context / "shop/out/shop" / name, os.environ[name.upper()])
    copy(shutil.which("coredns"), context / "coredns")
    (context / "pause.c").write_text(PAUSE)
    output("gcc", "-static", "-s", "-o", context / "pause", context / "pause.c")
    return {
        "pause": 'FROM scratch\nCOPY pause /\nUSER 65535:65535\nENTRYPOINT ["/pause"]\n',
        "coredns": 'FROM debian:12-slim\nCOPY coredns /\nENTRYPOINT ["/coredns"]\n',
        "gofer": "FROM scratch AS build\nCOPY gofer /\n" + last_stage(DOCKERFILE),
        "shop": "FROM scratch AS build\nCOPY shop /\n" + last_stage(ROOT / "Examples/shop/Dockerfile"),
    }


def build(dockerfiles, context, layout, add_cleanup):
    work = context.parent
    buildah = ["buildah", f"--root={work}/storage", f"--runroot={work}/run", "--storage-driver=vfs"]
    debian = BareDebian(add_cleanup)
    debian.run("sh", "-c", "rm -rf /var/cache/apt/* /var/lib/apt/lists/* /usr/share/doc/* /usr/share/locale/* /usr/share/man/*/*")
    base = output(*buildah, "from", "scratch").strip()
    output(*buildah, "copy", base, debian.path, "/")
    output(*buildah, "commit", base, "docker.io/library/debian:12-slim")
    for name, text in dockerfiles.items():
        image = f"{REGISTRY}/{name}:test"
        (work / "Dockerfile").write_text(text)
        output(*buildah, "build", "--isolation=chroot", "--pull-never", "-f", work / "Dockerfile", "-t", image, context)
        output(*buildah, "push", image, f"oci:{layout}:{image}")


def archive():
    """Returns an OCI archive with the images REGISTRY/NAME:test for pause, coredns, gofer and shop."""
    with ExitStack() as stack:
        work = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="gb-images-")))
        context = work / "context"
        dockerfiles = fill_context(context)
        inputs = hashlib.sha256(repr(dockerfiles).encode())
        for path in sorted(context.rglob("*")):
            if path.is_file():
                inputs.update(path.read_bytes())
        result = CACHE / "images" / f"{inputs.hexdigest()}.tar"
        if not result.exists():
            build(dockerfiles, context, work / "layout", stack.callback)
            shutil.rmtree(result.parent, ignore_errors=True)
            result.parent.mkdir()
            partial = result.with_suffix(".partial")
            output("tar", "-C", work / "layout", "-cf", partial, "blobs", "index.json", "oci-layout")
            partial.rename(result)
        return result
