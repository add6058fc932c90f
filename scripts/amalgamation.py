# SPDX-License-Identifier: Apache-2.0
"""Joins csrc/ and include/ into goferbroke.c and goferbroke.h.

The script runs no compiler and keeps every `#if`, so one result serves all platforms, with or without TLS.

- Each static name, type and enumerator of a `.c` file gets the file's name as a suffix: `flush` in `conn.c` becomes
  `flush__conn`. So it cannot clash with another file, or with a system header that another file includes. A macro that
  turns such a name into a string sees the suffix.
- A name or macro of an internal header gets a suffix only if another header defines it too.
- The macros of a `.c` file end with that file, and it does not see the macros of our headers that it does not include.
- `#line` makes assertions and compiler messages name the original file and line.
- The script refuses a header without an include guard, a macro that contains `static`, and brackets that match only
  after preprocessing.
"""

import collections
import pathlib
import posixpath
import re

from c_source import DIRECTIVE, Source, SourceError, references, split

# These select what all system headers declare, so they must precede the first one.
FEATURE_MACRO = re.compile(r"^#define (_\w+_SOURCE)\b.*", re.M)
# These repeat declarations of the other public headers, so one source file cannot have both.
BINDING_HEADERS = {"include/goferbroke/binding.h", "include/goferbroke/binding_c.h"}


class Amalgamation:
    def __init__(self, root: pathlib.Path) -> None:
        self.files: dict[str, Source] = {}
        found = (file for folder in ("csrc", "include") for file in (root / folder).rglob("[!.]*.[ch]"))
        for path in sorted({file.relative_to(root).as_posix() for file in found} - BINDING_HEADERS):
            try:
                self.files[path] = Source((root / path).read_text(encoding="utf-8"))
            except SourceError as error:
                raise SourceError(f"{path}: {error}") from None
        self.units = [path for path in self.files if path.endswith(".c")]
        self.public = [path for path in self.files if path.startswith("include/goferbroke/")]
        self.includes = {path: self.find_includes(path) for path in self.files}
        headers = [file for path, file in self.files.items() if path.endswith(".h")]
        self.header_macros = {name for file in headers for name in file.macros}
        self.header_names = collections.Counter(name for file in headers for name in file.macros | file.local_names)
        self.member_arguments = self.find_member_arguments()
        self.suffixes = self.choose_suffixes()
        self.shared = self.reachable(self.public + self.units, only_unconditional=True)

    def included_file(self, path: str, directive: str) -> str | None:
        """Returns None for a system header and for other directives."""
        found = re.match(r'\s*#\s*include\s*([<"])(.+)[>"]', directive)
        if not found:
            return None
        is_quoted = found[1] == '"'
        for folder in [posixpath.dirname(path)] * is_quoted + ["include", "csrc"]:
            if (candidate := posixpath.normpath(f"{folder}/{found[2]}")) in self.files:
                return candidate
        if is_quoted:
            raise SourceError(f'{path}: the included file "{found[2]}" is not a header in csrc or include')
        return None

    def find_includes(self, path: str) -> list[tuple[str, bool]]:
        """Returns each included header, and whether it is included outside of every #if."""
        includes = []
        depth = -1 if path.endswith(".h") and self.files[path].has_guard else 0
        for found in DIRECTIVE.finditer(self.files[path].text):
            depth += found[1].startswith("if") - (found[1] == "endif")
            if header := self.included_file(path, found[0]):
                if not self.files[header].has_guard:
                    raise SourceError(f"{header}: the file has no include guard; begin it with #ifndef and #define")
                includes.append((header, depth == 0))
        return includes

    def reachable(self, paths: list[str], only_unconditional: bool = False) -> list[str]:
        """Returns the files and their headers, each after the headers that it includes."""
        seen: set[str] = set()
        ordered = []

        def visit(path: str) -> None:
            if path not in seen:
                seen.add(path)
                for header, is_unconditional in self.includes[path]:
                    if is_unconditional or not only_unconditional:
                        visit(header)
                ordered.append(path)

        for path in paths:
            visit(path)
        return ordered

    def find_member_arguments(self) -> set[tuple[str, int]]:
        macros = [tokens for file in self.files.values() for tokens in file.definitions if tokens[2:] and tokens[1].text == "("]
        found, count = {("offsetof", 1)}, 0
        while count != len(found):
            count = len(found)
            for name, parameters, *body in macros:
                used = {key for key, _ in references(body, found)}
                found.update((name.text, index) for index, parameter in enumerate(split(parameters.inner, ","))
                             if parameter and f".{parameter[0].text}" in used)
        return found

    def choose_suffixes(self) -> dict[str, dict[str, str]]:
        """Returns the names that each file declares and that must change, each with its suffix."""
        suffixes = {}
        taken = {word for file in self.files.values() for word in file.words}
        for path, file in self.files.items():
            # A file may complete a type that its header declares.
            names = file.local_names.difference(*(self.files[header].tags for header in self.reachable([path])[:-1]))
            if path in self.public:
                names = set()
            elif path.endswith(".h"):
                # A repeated typedef of a struct is a forward declaration.
                forward = set(re.findall(r"typedef struct (\w+) \1;", file.text))
                names = {name for name in (names | file.macros) - forward if self.header_names[name] > 1}
            words = {name.split()[-1] for name in names}
            suffix = "__" + re.sub(r"\W", "_", pathlib.PurePath(path).stem)
            while any(word + suffix in taken for word in words):
                suffix += "_"
            taken.update(word + suffix for word in words)
            suffixes[path] = dict.fromkeys(names, suffix)
        return suffixes

    def renamed(self, path: str) -> str:
        file = self.files[path]
        suffixes = {name: suffix for visible in self.reachable([path]) for name, suffix in self.suffixes[visible].items()}
        insertions = sorted((token.start + len(token.text), suffixes[name])
                            for tokens in (file.code, *(tokens for _, tokens in file.directives))
                            for name, token in references(tokens, self.member_arguments) if name in suffixes)
        pieces, start = [], 0
        for end, suffix in insertions:
            pieces += [file.text[start:end], suffix]
            start = end
        return "".join(pieces) + file.text[start:]

    def text_of(self, path: str, includers: tuple[str, ...] = ()) -> str:
        """A header that is only included within an #if stays in that place. With #line, assertions name the original file."""
        has_inserted = False

        def replace(found: re.Match[str]) -> str:
            nonlocal has_inserted
            text = found[0]
            if header := self.included_file(path, text):
                if header in self.shared or header in includers:
                    return ""
                text, has_inserted = self.text_of(header, (*includers, path)), True
            # The compiler ignores a #line in a branch that it skips.
            elif not (has_inserted and found[1] in ("elif", "else", "endif")):
                return text
            line = found.string.count("\n", 0, found.end()) + 2
            return f'{text}\n#line {line} "{path}"'

        return f'#line 1 "{path}"\n' + DIRECTIVE.sub(replace, self.renamed(path))

    def isolated(self, path: str) -> str:
        """Hides the macros of headers that the file does not include, and ends the file's own macros and pragmas with it."""
        file = self.files[path]
        visible = {name for header in self.reachable([path])[:-1] for name in self.files[header].macros}
        hidden = (file.words & self.header_macros) - visible
        saved = sorted(file.macros | hidden)
        # A macro that the file tests may come from the command line or the system.
        tested = set(re.findall(r"\b(?:ifdef|ifndef|defined)[ (]+(\w+)", file.text))
        return "".join([
            "#pragma GCC diagnostic push\n",
            *(f'#pragma push_macro("{name}")\n' for name in saved),
            *(f"#undef {name}\n" for name in sorted(hidden | (file.macros - visible - tested))),
            self.text_of(path),
            *(f'#pragma pop_macro("{name}")\n' for name in saved),
            "#pragma GCC diagnostic pop\n",
        ])

    def header(self) -> str:
        return "".join(self.text_of(path) for path in self.reachable(self.public))

    def source(self, part_count: int) -> str:
        """If GB_PART is defined, from 0 to part_count - 1, the text compiles to that part of the core only."""
        features = {found[1]: found[0] for file in self.files.values() for found in FEATURE_MACRO.finditer(file.text)}
        pieces = [f"#ifndef {name}\n{line}\n#endif\n" for name, line in features.items()]
        pieces.append('#include "goferbroke.h"\n')
        # Clang warns of a header's unused inline functions once they are in the main file.
        pieces.append('#pragma GCC diagnostic ignored "-Wunused-function"\n')
        pieces += [self.text_of(path) for path in self.shared if path.endswith(".h") and path not in self.public]
        parts = [""] * part_count
        total, done = sum(len(self.files[path].text) for path in self.units), 0
        for path in self.units:
            parts[done * part_count // total] += self.isolated(path)
            done += len(self.files[path].text)
        pieces += [f"#if !defined(GB_PART) || GB_PART == {index}\n{part}#endif\n" for index, part in enumerate(parts)]
        return "".join(pieces)
