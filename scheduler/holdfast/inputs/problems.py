"""Errors and warnings about a file, each with its line."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, NoReturn

from holdfast.printable import printable

if TYPE_CHECKING:
    from holdfast.inputs.keys import Keys


class Kind(StrEnum):
    """ERROR makes a file unusable; WARNING is valid, but the operator should know it."""

    ERROR = "error"
    WARNING = "warning"


@dataclass(frozen=True, slots=True, order=True)
class Problem:
    """One error or warning: the line in `source` (from 1; 0: unknown), the path of keys, the
    text.
    """

    line: int
    path: str
    message: str
    source: str = ""
    kind: Kind = Kind.ERROR

    def __str__(self) -> str:
        place = f"{self.source}:{self.line}" if self.line else self.source
        return ": ".join(part for part in (place, self.path, self.message) if part)


Warn = Callable[[Problem], None]


class InputError(Exception):
    """A file cannot be read. str() has the file, the line, the cause and the remedy."""

    def __init__(self, source: str, line: int, message: str) -> None:
        self.problem = Problem(line, "", message, printable(source))
        super().__init__(str(self.problem))


MOST_PROBLEMS = 100
MOST_WARNINGS = 1000


class Stopped(Exception):
    """Stops reading the file; the reason is in the report."""


@dataclass(slots=True)
class Report:
    """Collects errors and warnings while a file is read, so that the operator sees all at once.

    Stops after a fixed number, so that a bad file cannot use much time.

    `places` names the mappings of the file, to say where a key belongs. In a file that
    `has_secrets`, a text in the place of a mapping or list is not repeated. `converted` collects
    the values with a unit as bare numbers, by line and text. A file is `in_use` if a service may
    run with it already.
    """

    source: str
    places: Mapping[str, Keys] = field(default_factory=dict)
    has_secrets: bool = False
    in_use: bool = False
    converted: dict[tuple[int, str], str] = field(default_factory=dict)
    remarks: int = 0
    errors: list[Problem] = field(default_factory=list)
    warnings: list[Problem] = field(default_factory=list)

    def error(self, line: int, path: str, message: str) -> None:
        """Add an error, which makes the file unusable. Raises Stopped if there are too many."""
        self.errors.append(Problem(line, printable(path), printable(message), self.source))
        if len(self.errors) == MOST_PROBLEMS:
            text = f"stopped reading after {MOST_PROBLEMS} errors; there may be more"
            self.errors.append(Problem(line, "", text, self.source))
            raise Stopped

    def warn(self, line: int, path: str, message: str, source: str = "") -> None:
        """Add a warning. Raises Stopped if there are too many.

        `source` names the file, if it is not the definition itself.
        """
        where = printable(source) or self.source
        self.warnings.append(
            Problem(line, printable(path), printable(message), where, Kind.WARNING)
        )
        if len(self.warnings) - self.remarks > MOST_WARNINGS:
            self.stop(
                line,
                path,
                f"stopped reading after {len(self.warnings)} warnings; fix some of them first",
            )

    def add_warning(self, problem: Problem) -> None:
        """Add the warning of another reader, like `warn`."""
        self.warn(problem.line, problem.path, problem.message, problem.source)

    def remark(self, line: int, path: str, message: str) -> None:
        """Add a warning that never stops reading, so that a stored definition stays valid."""
        if self.remarks < MOST_PROBLEMS:
            self.remarks += 1
            self.warn(line, path, message)

    def error_if_new(self, line: int, path: str, message: str) -> None:
        """Refuse what an earlier release accepted. A file that is `in_use` gets only a warning."""
        (self.remark if self.in_use else self.error)(line, path, message)

    def stop(self, line: int, path: str, message: str) -> NoReturn:
        """Add an error and stop reading the file. Raises Stopped."""
        self.error(line, path, message)
        raise Stopped
