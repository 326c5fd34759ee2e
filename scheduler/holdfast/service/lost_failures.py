"""Finds the lines of a shell command whose failure `set -e` passes over: `a && b`, if more follows.

It knows enough of the shell's grammar to warn, and to say what a backup must watch.
It runs nothing.
"""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

_OPERATOR = re.compile(r"&&|\|\||;;|[;|()\n]|&(?!>)")
_PIECE = re.compile(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*"|`[^`]*`|[<>]&|&>|[^\s;&|()]""", re.DOTALL)
_BLANK = re.compile(r"(?:[^\S\n]|\\\n)*(?:#.*)?")
_HERE = re.compile(r"""(?<!<)<<-?[ \t]*['"\\]?([\w.-]+)""")

_BREAKS = ("\n", ";")
_OPENS = {"if": "fi", "case": "esac", "{": "}", "(": ")"} | dict.fromkeys(
    ("for", "while", "until"), "done"
)
_PARTS = ("then", "elif", "else", "do", ";;")
_QUESTIONS = ("[", "[[", "test", "!", "grep", "command", "type", "which", "cmp", "pgrep", "true")
"""Their failure is an answer."""
_LEAVES = ("exit", "return", "break", "continue")
_VERBATIM = re.compile(r"(?:time )?((?:(?!\$')[^<>(&`\\\n]){0,60})")
"""The beginning of a command that bash shows as it was written."""


class _Token(NamedTuple):
    text: str
    line: int


class Step(NamedTuple):
    """What stands before such a `&&`: from a `line` to the `last`, counted from 1. It `begins` so,
    with "(" if it is a subshell. The `first` is the one that a warning names."""

    line: int
    last: int
    begins: str
    first: bool


def lost_failures(command: str) -> list[int]:
    """Return the numbers of these lines, from 1."""
    return sorted({step.line for step in unsure_steps(command) if step.first})


def unsure_steps(command: str) -> list[Step]:
    """Return the steps whose failure is lost."""
    tokens = list(_tokens(command))
    try:
        return sorted(set(_Parser(tokens).block("")[0]))
    except RecursionError:  # nobody writes that, and a warning must refuse no file
        return []


def _tokens(text: str) -> Iterator[_Token]:
    at, line, counted, documents = 0, 1, 0, list[str]()
    while (blank := _BLANK.match(text, at)) and (at := blank.end()) < len(text):
        line, counted = line + text.count("\n", counted, at), at
        operator = _OPERATOR.match(text, at)
        end = operator.end() if operator else _end_of_word(text, at)
        yield _Token(text[at:end], line)
        if here := _HERE.match(text, at + max(0, text[at:end].find("<<"))):
            documents.append(here[1])
        while documents and text[at] == "\n":
            last = re.compile(rf"^\t*{re.escape(documents.pop(0))}$\n?", re.MULTILINE)
            end = found.end() if (found := last.search(text, end)) else len(text)
        at = end


def _end_of_word(text: str, start: int) -> int:
    at, depth = start, 0
    while at < len(text):
        if text[at] == "(" and (depth or text[at - 1] in "$<>="):
            at, depth = at + 1, depth + 1
        elif piece := _PIECE.match(text, at):
            at = piece.end()
        elif depth:
            at, depth = at + 1, depth - (text[at] == ")")
        else:
            break
    return max(at, start + 1)


_Steps = tuple[list[Step], list[Step]]
"""Those whose failure is lost, and those whose failure is lost if another command follows."""


class _Parser:
    def __init__(self, tokens: Sequence[_Token]) -> None:
        self._tokens, self._at = tokens, 0
        self._ran = ""
        """How the command begins whose exit code is that of the last one read."""

    def _next(self) -> str:
        return self._tokens[self._at].text if self._at < len(self._tokens) else ""

    def block(self, closer: str) -> _Steps:
        """Read commands up to and with the `closer`."""
        lost, last, ends = list[Step](), list[Step](), list[Step]()
        while (word := self._next()) not in ("", closer):
            if word in _PARTS:
                ends += () if word in ("then", "do") else last  # a condition may fail
                last = []
            if word in (*_PARTS, *_BREAKS, "&", ")"):
                self._at += 1
                continue
            start = self._at
            inner, own = self._and_or()
            asks = any("$?" in each.text for each in self._tokens[start : self._at])
            lost += inner if asks else last + inner
            last = own
        self._at += 1
        return lost, ends + last

    def _and_or(self) -> _Steps:
        lost, unsure = list[Step](), list[Step]()
        while True:
            first = self._tokens[self._at]
            inner, last = self._command()
            lost += inner
            operator = self._next()
            if operator not in ("&&", "||", "|"):
                return lost, [] if first.text in _LEAVES else unsure + last
            if operator == "||":
                unsure = []
            elif operator == "&&" and first.text not in _QUESTIONS:
                end = self._tokens[self._at].line
                unsure.append(Step(first.line, end, self._ran, not unsure))
            self._at += 1
            while self._next() == "\n":
                self._at += 1
            if not self._next():
                return lost, []

    def _command(self) -> _Steps:
        word, lost, last = self._next(), list[Step](), list[Step]()
        start = self._at
        self._at += 1
        if word in _OPENS:
            lost, last = self.block(_OPENS[word])
            if _OPENS[word] == "done":  # the next round follows
                lost += last
            if _OPENS[word] in ("done", ")"):  # a subshell that fails ends the command
                last = []
        elif self._next() == "(":  # a function: a call of it that fails ends the command
            self._at += 2
            while self._next() == "\n":
                self._at += 1
            return self._command()[0], []
        while self._next() and not _OPERATOR.fullmatch(self._next()):
            self._at += 1
        if word == "(":
            self._ran = word
        elif word not in _OPENS:
            found = _VERBATIM.match(" ".join(each.text for each in self._tokens[start : self._at]))
            self._ran = found[1].rstrip("0123456789$ ") if found else ""
        return lost, last
