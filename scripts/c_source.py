# SPDX-License-Identifier: Apache-2.0
"""Reads a C file without preprocessing it: its tokens, its directives and the names that it declares without external linkage."""

import dataclasses
import re
from collections.abc import Iterator

LITERAL = r""""(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'"""
COMMENT_OR_LITERAL = re.compile(rf"/\*.*?\*/|//(?:\\\n|[^\n])*|{LITERAL}", re.S)
TOKEN = re.compile(rf"{LITERAL}|\d[\w.]*|\w+|->|\.\.\.|[^\s\\]", re.S)
DIRECTIVE = re.compile(r"^[ \t]*#[ \t]*(\w+)(?:\\\n|.)*", re.M)
CLOSERS = {"(": ")", "[": "]", "{": "}"}
TAG_KEYWORDS = ("struct", "union", "enum")
KEYWORDS_WITH_ARGUMENTS = ("__attribute__", "_Alignas", "_Atomic", "__typeof__", "typeof")


class SourceError(Exception):
    pass


@dataclasses.dataclass(slots=True)
class Token:
    text: str
    start: int
    # An opening bracket holds the tokens up to its closing bracket.
    inner: list["Token"]


def without_comments(text: str) -> str:
    """Every token stays on its line."""
    # \0 stands for a line break in a comment, which does not end a directive.
    text = COMMENT_OR_LITERAL.sub(lambda found: " " + "\0" * found[0].count("\n") if found[0][0] == "/" else found[0], text)
    text = DIRECTIVE.sub(lambda found: found[0].replace("\0", "\\\n"), text).replace("\0", "\n")
    return "".join(line.rstrip() + "\n" for line in text.removesuffix("\n").split("\n"))


def parse(text: str, start: int, end: int) -> list[Token]:
    stack = [Token("", start, [])]
    for found in TOKEN.finditer(text, start, end):
        if found[0] in ")]}":
            if CLOSERS.get(stack.pop().text) != found[0]:
                break
            continue
        token = Token(found[0], found.start(), [])
        stack[-1].inner.append(token)
        if token.text in CLOSERS:
            stack.append(token)
    else:
        if len(stack) == 1:
            return stack[0].inner
    raise SourceError("the brackets do not match; balance them in each macro and in each branch of an #if")


def levels(tokens: list[Token]) -> Iterator[list[Token]]:
    yield tokens
    for token in tokens:
        if token.inner:
            yield from levels(token.inner)


def split(tokens: list[Token], separator: str) -> list[list[Token]]:
    pieces: list[list[Token]] = [[]]
    for token in tokens:
        if token.text == separator:
            pieces.append([])
        else:
            pieces[-1].append(token)
    return pieces


def declarations(tokens: list[Token]) -> Iterator[list[Token]]:
    """Leaves out attributes and the bodies of functions."""
    current: list[Token] = []
    for token in tokens:
        previous = current[-1].text if current else ""
        if token.text == "(" and previous in KEYWORDS_WITH_ARGUMENTS:
            current.pop()
        elif token.text == ";" or (token.text == "{" and previous == "(" and len(split(current, "=")) == 1):
            yield current
            current = []
        else:
            current.append(token)


def declarators(declaration: list[Token]) -> Iterator[Token]:
    for piece in split(declaration, ","):
        tokens = split(split(piece, "=")[0], ":")[0]
        pointer = next((token for token in tokens if token.text == "(" and token.inner and token.inner[0].text == "*"), None)
        if pointer:
            yield from declarators(pointer.inner)
            continue
        # Names in capitals are macros, such as attributes, unless there is no other candidate.
        names = [token for token in split(tokens, "{")[-1] if token.text.isidentifier()]
        for index, token in enumerate(tokens[1:]):
            if token.text == "[" or (token.text == "(" and not tokens[index].text.isupper()):
                names = [tokens[index]]
                break
        yield from names[-1:]


def type_bodies(tokens: list[Token]) -> Iterator[tuple[str, str, list[Token]]]:
    """Yields the keyword, the tag (or "") and the body of each struct, union and enum that the tokens define directly."""
    for index, token in enumerate(tokens):
        if token.text in TAG_KEYWORDS:
            match tokens[index + 1:index + 3]:
                case [Token(text="{") as body, *_]:
                    yield token.text, "", body.inner
                case [tag, Token(text="{") as body]:
                    yield token.text, tag.text, body.inner


def tags_and_enumerators(tokens: list[Token]) -> Iterator[str]:
    for keyword, tag, body in type_bodies(tokens):
        if tag:
            yield f"{keyword} {tag}"
        if keyword == "enum":
            yield from (item[0].text for item in split(body, ",") if item and not (item[1:] and item[1].text == "("))
        else:
            yield from tags_and_enumerators(body)


def references(tokens: list[Token], member_arguments: set[tuple[str, int]]) -> Iterator[tuple[str, Token]]:
    """Yields each identifier with its name space: "struct x" for a tag, ".x" for a member, and otherwise "x".

    member_arguments has the macros that take the name of a member, each with the index of that argument.
    """
    macros = {name for name, _ in member_arguments}
    members: set[int] = set()
    for level in levels(tokens):
        for keyword, _, body in type_bodies(level):
            if keyword != "enum":
                members.update(name.start for field in declarations(body) for name in declarators(field))
        previous = ""
        for token in level:
            if token.text == "(" and previous in macros:
                arguments = enumerate(split(token.inner, ","))
                members.update(argument[0].start for index, argument in arguments if argument and (previous, index) in member_arguments)
            elif previous in (".", "->") or token.start in members:
                yield f".{token.text}", token
            elif token.text.isidentifier():
                yield (f"{previous} {token.text}" if previous in TAG_KEYWORDS else token.text), token
            previous = token.text


class Source:
    def __init__(self, text: str) -> None:
        self.text = without_comments(text)
        self.words = set(TOKEN.findall(self.text))
        self.tags = {" ".join(found) for found in re.findall(r"\b(struct|union|enum)\s+(\w+)", self.text)}
        self.code = parse(DIRECTIVE.sub(lambda found: " " * len(found[0]), self.text), 0, len(self.text))
        self.directives = [(found[1], parse(self.text, found.end(1), found.end()))
                           for found in DIRECTIVE.finditer(self.text) if found[1] not in ("include", "pragma", "error")]
        self.definitions = [tokens for kind, tokens in self.directives if kind == "define"]
        self.macros = {tokens[0].text for kind, tokens in self.directives if kind in ("define", "undef")}
        self.has_guard = bool(re.match(r"\s*#ifndef (\w+)\s+#define \1\n", self.text))
        self.local_names: set[str] = set()
        for declaration in declarations(self.code):
            self.local_names.update(tags_and_enumerators(declaration))
            if any(token.text in ("static", "typedef") for token in declaration):
                self.local_names.update(name.text for name in declarators(declaration))
        for tokens in self.definitions:
            if any(token.text == "static" for token in tokens):
                raise SourceError(f"the macro {tokens[0].text} hides a static declaration; write `static` outside the macro")
