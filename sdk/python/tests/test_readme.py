# SPDX-License-Identifier: Apache-2.0
import re

from support import PACKAGE, NodeTest


class Readme(NodeTest):
    def test_each_example_prints_what_its_comments_say(self):
        examples = re.findall(r"```python\n(.*?)```", (PACKAGE / "README.md").read_text(), re.DOTALL)
        self.assertEqual(len(examples), 3)
        for example in examples:
            self.assertEqual(self.run_program(example).splitlines(), re.findall(r"print\(.*\)  # (.*)", example))
