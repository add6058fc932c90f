# SPDX-License-Identifier: Apache-2.0
"""The manual's links lead to existing files and headings, and its index lists every page."""

import collections
import functools
import os
import pathlib
import re
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PUBLISHED = re.compile(r"https://github\.com/[^/]+/GoferBroke/(?:blob|tree)/[^/]+/")
# The messages, help, headers and packages of releases up to 0.6 name these places in docs/.
RELEASED_LINKS = """
    ALGORITHM.md C-API.md C-API.md#keys CHECKS.md CLIENT.md CLIENT.md#announce CLIENT.md#checks-of-an-announcement
    CLIENT.md#connecting CLIENT.md#errors CLIENT.md#heartbeats CLIENT.md#order-and-limits
    CLIENT.md#several-announcements-of-one-instance CLIENT.md#shared COMPATIBILITY.md COMPATIBILITY.md#mixed-clusters
    CONFIGURATION.md CONSUL-MIGRATION.md CONSUL.md DEPLOYMENT.md DEPLOYMENT.md#applications-with-their-own-user
    DEPLOYMENT.md#install DNS.md GUARANTEES.md#emitted-events GUIDE.md GUIDE.md#own-or-shared HANDLERS.md KUBERNETES.md
    MONITORING.md MONITORING.md#metrics NETWORKS.md OTHER-LANGUAGES.md RESULTS.md SECURITY.md SECURITY.md#credential-files
    SERVICES.md SERVICES.md#when-discovery-fails SHARED-VALUES.md TROUBLESHOOTING.md USES.md USES.md#the-assignment WIRE.md
""".split()


def pages():
    yield from ROOT.glob("*.md")
    for top in ("csrc", "docs", "Examples", "Sources", "Tests", "deploy", "sdk"):
        for folder, children, names in os.walk(ROOT / top):
            children[:] = [name for name in children if not name.startswith(".") and name not in ("node_modules", "target")]
            yield from (pathlib.Path(folder, name) for name in names if name.endswith(".md"))


def prose(page):
    return re.sub(r"^ *```.*?^ *```", "", page.read_text(), flags=re.M | re.S)


@functools.cache
def anchors(page):
    """GitHub numbers the second and later headings with the same text."""
    headings = re.findall(r"^#+ (.*)", prose(page), re.M)
    counts = collections.Counter(re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings)
    return {f"{name}-{number}" if number else name for name, count in counts.items() for number in range(count)}


def links(page):
    """Yields the file and the anchor of each link into this repository."""
    text = re.sub(r"`[^`\n]*`", "", prose(page))
    for link in re.findall(r"\]\(([^)\s]+)\)", text) + re.findall(r"^\[[^]]+\]: (\S+)", text, re.M):
        path, _, anchor = PUBLISHED.sub("", link).partition("#")
        if ":" not in path:
            base = ROOT if PUBLISHED.match(link) else page.parent
            yield (base / path).resolve() if path else page, anchor


class LinkTests(unittest.TestCase):
    def test_every_link_has_a_target(self):
        found = [(page, target, anchor) for page in pages() for target, anchor in links(page)]
        self.assertGreater(len(found), 500)
        broken = [
            f"{page}: {target}#{anchor}"
            for page, target, anchor in found
            if not target.exists() or (anchor and target.suffix == ".md" and anchor.lower() not in anchors(target))
        ]
        if broken:
            self.fail("\n".join(broken))

    def test_the_index_lists_every_page(self):
        index = ROOT / "docs/README.md"
        listed = {target for target, _ in links(index)}
        self.assertEqual(set(ROOT.glob("docs/*/*.md")) - listed, set())

    def test_the_links_of_released_versions_are_forwarded(self):
        forwarding = {ROOT / "docs" / link.partition("#")[0] for link in RELEASED_LINKS}
        self.assertEqual(set(ROOT.glob("docs/*.md")), forwarding | {ROOT / "docs/README.md"})
        for name, _, anchor in (link.partition("#") for link in RELEASED_LINKS if "#" in link):
            self.assertIn(anchor, anchors(ROOT / "docs" / name))
        self.assertEqual([(page, target) for page in pages() for target, _ in links(page) if target in forwarding], [])
