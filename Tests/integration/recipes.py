# SPDX-License-Identifier: Apache-2.0
"""The code blocks that follow a line `<!-- recipe: NAME -->` in a page. `recipes.py PAGE NAME` prints one."""

import re
import sys

from support import ROOT


def recipes_of(page):
    return dict(re.findall(r"(?s)<!-- recipe: (\S+) -->\s+```\w*\n(.*?)```", (ROOT / page).read_text()))


if __name__ == "__main__":
    print(recipes_of(sys.argv[1])[sys.argv[2]], end="")
