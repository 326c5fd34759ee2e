"""Reads the conditions from the text that `holdfast status` or `holdfast conditions` prints."""

import re
from dataclasses import dataclass, field

_HEADING = re.compile(r"(CRITICAL|ERROR|WARNING|INFO) (\S+), for ")
_NUMBERED = re.compile(r" {4}\d+\. ")
_SENTENCE_END = re.compile(r"(?<=\.)\s+(?=[A-Z`])(?!Then )|\n")
_QUOTED_COMMAND = re.compile(r"`(holdfast [^`]+)`")


@dataclass
class Advice:
    """A numbered way out, or a sentence. Without a command, it is a step for a person."""

    text: str
    command: str = ""
    context: str = ""
    """The whole text of the condition."""


@dataclass
class Finding:
    """What the screen says about one subject."""

    severity: str
    code: str
    text: str
    ways: list[Advice] = field(default_factory=list)
    command: str = ""
    """What follows "Type:"."""


def findings_on(screen: str) -> list[Finding]:
    """Return the findings from top to bottom."""
    findings = []
    for paragraph in screen.split("\n\n"):
        first_line, *lines = paragraph.splitlines() or [""]
        if heading := _HEADING.match(first_line):
            findings += _findings_below(heading[1], heading[2], lines)
    return findings


def _findings_below(severity: str, code: str, lines: list[str]) -> list[Finding]:
    """Read one paragraph. The indentation of a line tells what it belongs to."""
    findings: list[Finding] = []
    is_in_ways = False
    for line in lines:
        text = line.strip()
        indentation = len(line) - len(line.lstrip())
        if text.startswith("Type: "):
            for finding in findings if indentation == 2 else findings[-1:]:
                finding.command = text.removeprefix("Type: ")
        elif text == "Ways out, best first:":
            is_in_ways = True
        elif indentation == 2:
            is_in_ways = False
            findings.append(Finding(severity, code, text))
        elif not is_in_ways:
            findings[-1].text += f" {text}"
        elif number := _NUMBERED.match(line):
            findings[-1].ways.append(Advice(line[number.end() :], context=findings[-1].text))
        elif indentation == 9:
            findings[-1].ways[-1].command = text
        else:
            findings[-1].ways[-1].text += f" {text}"
    return findings


def advice_in(text: str) -> list[Advice]:
    """Return each sentence once for every command that it quotes, or once without a command."""
    return [
        Advice(sentence, command, text)
        for sentence in _SENTENCE_END.split(text)
        for command in _QUOTED_COMMAND.findall(sentence) or [""]
    ]
