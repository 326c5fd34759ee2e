"""An operator who knows nothing but what the terminal shows.

The operator reads `holdfast status` from the top, types the first command that changes something,
and says yes to its questions. Numbered ways out are taken in their sequence, so a step for a person
comes before a way that gives data up. A command that has not helped twice is passed over for a
while.

This module must not import the world or the scheduler. A test checks that.
"""

import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Protocol

from tests.simulation.on_call.screen import Advice, Finding, advice_in, findings_on

TRIES = 2
AGAIN_SECONDS = 400.0

_ONLY_SHOWS = re.compile(
    r"holdfast (-s \S+ )?(explain|logs|agents|events|top|health|conditions|status|compliance"
    r"|storage|\S+ (show|list|runs|report|status|history)|orphans$|endpoints( \S+)?$)|.*--watch"
)
"""The commands that change nothing, and `storage`, which is typed on an agent."""

_RECOVER = re.compile(r"holdfast (-s \S+ )?recover$")
_PLACEHOLDER = re.compile(r" [A-Z]{3,}\b")
_INSTANCE = re.compile(r"\b(?!host-)[a-z][\w-]*-\d+\b")
_NAME_TO_TYPE = re.compile(r"Type (\S+) to ")


class Terminal(Protocol):
    def run(self, line: str, answer: Callable[[str, str], str]) -> str:
        """Run a command, and return all that it has printed.

        `answer` gets what was printed since the last question, and the question.
        """


class Outside(Protocol):
    """The machines, logs and files, with which a person does what the advice asks for."""

    def take_step(self, way: Advice) -> Advice | None:
        """Take the step that a way out describes. Return None if that is impossible, and otherwise
        the step with the command that it leads to, if any."""

    def prepare(self, advice: Advice) -> str | None:
        """Do and find out what a text asks for. Return its command, with placeholders filled in,
        or None if the text says that the command is not for this situation."""

    def agrees(self, question: str) -> bool:
        """Return False if the question has a condition that is not true."""


class Operator:
    """The operator of one service."""

    def __init__(self, terminal: Terminal, outside: Outside, now: Callable[[], float]) -> None:
        self._terminal, self._outside, self._now = terminal, outside, now
        self._typed_at: dict[tuple[str, ...], list[float]] = {}
        self._postponed: set[str] = set()
        self.last_screen = ""

    def act(self) -> bool:
        """Read the status, and do the first thing that it asks for. Return False if nothing."""
        findings = [each for each in self._read() if _needs_somebody(each)]
        todo = [(finding, self._advice_of(finding)) for finding in findings]
        # `recover` asks about all instances, also about those for which a step is under way.
        self._postponed = {
            _instance_of(finding)
            for finding, advice in todo
            if finding.ways and advice and advice != [_typing(finding)]
        }
        return any(self._follow(each, finding) for finding, advice in todo for each in advice)

    def _read(self) -> list[Finding]:
        screen = self._terminal.run("holdfast status", _decline)
        if more := re.search(r"`(holdfast (-s \S+ )?conditions)`", screen):
            screen = self._terminal.run(more[1], _decline)
        self.last_screen = screen
        return findings_on(screen)

    def _advice_of(self, finding: Finding) -> list[Advice]:
        """Return what to type for the finding, in sequence.

        The command after "Type:" comes first, unless it is `recover`, which may give data up. Then
        the steps for a person that rank higher are taken first.
        """
        if not finding.ways and finding.severity == "INFO":
            return [_typing(finding)]
        if not finding.ways:
            sentences = advice_in(finding.text)
            first = [each for each in sentences if each.command == finding.command]
            return [*(first or [_typing(finding)]), *sentences]
        is_harmless = any(way.command == finding.command for way in finding.ways)
        if is_harmless and self._is_due(finding.command, finding):
            return [_typing(finding)]
        for way in finding.ways:
            if not way.command:
                if step := self._outside.take_step(way):
                    return [step]
            elif self._outside.prepare(way):
                return [_typing(finding)]
        return []

    def _follow(self, advice: Advice, about: Finding) -> bool:
        """Return whether a command was typed. The advice of a refusal is followed, too."""
        command = self._outside.prepare(advice)
        if not command or _ONLY_SHOWS.match(command) or _PLACEHOLDER.search(command):
            return False
        if not self._is_due(command, about):
            return False
        self._typed_at.setdefault(_key(command, about), []).append(self._now())
        printed = self._terminal.run(command, partial(self._answer, command))
        if "Error: " in printed and "Stopped watching" not in printed:
            before, _, refusal = printed.rpartition("Error: ")
            # `recover` asks about all instances, and names the one for which it was refused.
            asked = before.rpartition("\n\n")[2]
            context = asked if re.match(r"\w+-\d+: ", asked) else about.text
            advised = (replace(each, context=context) for each in advice_in(refusal))
            any(self._follow(each, about) for each in advised)
        return True

    def _is_due(self, command: str, about: Finding) -> bool:
        times = self._typed_at.get(_key(command, about), ())
        return sum(self._now() - time < AGAIN_SECONDS for time in times) < TRIES

    def _answer(self, command: str, shown: str, question: str) -> str:
        """Agree, unless a better way is under way, or the text says that this is another case."""
        paragraph = shown.rpartition("\n\n")[2]
        subjects = {*_INSTANCE.findall(question), *re.findall(r"^(\S+): ", paragraph, re.MULTILINE)}
        if _RECOVER.match(command) and subjects & self._postponed:
            return ""
        if not self._outside.agrees(f"{paragraph}\n{question}"):
            return ""
        if name := _NAME_TO_TYPE.search(question):
            return name[1]
        if "type its" in question:
            return command.split()[-1]
        return "y"


def _needs_somebody(finding: Finding) -> bool:
    """INFO is for work under way, and for an instance that somebody has stopped."""
    return finding.severity != "INFO" or finding.code == "instance-stopped"


def _instance_of(finding: Finding) -> str:
    return _INSTANCE.search(finding.text)[0]


def _typing(finding: Finding) -> Advice:
    return Advice("", finding.command)


def _key(command: str, about: Finding) -> tuple[str, ...]:
    """`recover` is another command for each list of ways out."""
    return command, *(way.command for way in about.ways)


def _decline(shown: str, question: str) -> str:
    return ""
