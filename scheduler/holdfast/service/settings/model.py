"""One setting of a service, and the values that it takes."""

import math
import re
from dataclasses import dataclass
from enum import StrEnum

from holdfast.inputs.document import Scalar, describe
from holdfast.inputs.spelling import closest
from holdfast.inputs.units import CPUS, MEGABYTES, MILLISECONDS, SECONDS, hint
from holdfast.service.patterns import matches
from holdfast.service.schedule import BadSchedule, checked_cron


class Type(StrEnum):
    """The kind of values of a setting."""

    TEXT = "text"
    BOOLEAN = "boolean"
    INTEGER = "integer"
    NUMBER = "number"
    PORT = "port"
    SIZE = "size"
    CPUS = "cpus"
    SECONDS = "seconds"
    MILLISECONDS = "milliseconds"
    DURATION = "duration"
    SCHEDULE = "schedule"
    SECRET_PATH = "secret-path"


UNITS = {
    Type.SIZE: MEGABYTES,
    Type.CPUS: CPUS,
    Type.SECONDS: SECONDS,
    Type.MILLISECONDS: MILLISECONDS,
}
"""A value of these types can have a unit. The file gets the bare number."""

FRACTIONS = (Type.NUMBER, Type.CPUS)
NUMBERS = (Type.INTEGER, Type.PORT, *UNITS, Type.NUMBER)
HIGHEST_PORT = 65535

_WHOLE = re.compile(r"[+-]?(?=[0-9_]{1,30}\Z)[0-9]+(_[0-9]+)*\Z")
_NULLS = ("", "~", "null", "Null", "NULL")
_BOOLEANS = ("true", "false", "yes", "on", "1")


class Hidden(str):
    """Stands for a value that a scheduler has accepted and does not show. It is not checked."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class Setting:
    """A variable that svc.yml declares.

    `default` is a Mustache template of the settings above it; empty if there is none. The value of
    a `secret` one is never shown.
    """

    name: str
    type: Type = Type.TEXT
    default: str = ""
    description: str = ""
    required: bool = False
    one_of: tuple[str, ...] = ()
    at_least: float | None = None
    at_most: float | None = None
    matches: str = ""
    secret: bool = False

    def is_set_by(self, value: str) -> bool:
        """Return False if the value asks for the default: an empty one, or `false`, which turns any
        variable off unless the setting names it as a value."""
        in_pattern = "false" in self.matches.lower() and value.lower() == "false"
        takes_false = self.type is Type.BOOLEAN or value in self.one_of
        takes_false = takes_false or (in_pattern and matches(self.matches, value))
        return bool(value) and (takes_false or value.lower() != "false")

    def filled_in(self, value: str) -> str:
        """Return the value as the file gets it."""
        return UNITS[self.type].bare(value) if self.type in UNITS else value

    @property
    def is_free_text(self) -> bool:
        """Whether each character of a value counts, also spaces and `#`."""
        return self.type in (Type.TEXT, Type.SECRET_PATH) and not self.one_of

    @property
    def plain_default(self) -> str:
        """The default, which is `false` for a boolean without one."""
        return self.default or ("false" if self.type is Type.BOOLEAN else "")

    @property
    def limits(self) -> str:
        """The values that it takes beyond its type, in words; empty if it takes all."""
        if self.one_of:
            *first, last = self.one_of
            return f"{', '.join(first)} or {last}" if first else last
        if self.matches:
            return f"matches {self.matches}"
        return _range(self.at_least, self.at_most)

    def why_not(self, value: str, strictly: bool = False) -> str:
        """Return why the value is wrong, as "expected ..., found ..."; "" if it is right.

        Any value is a boolean, as in Mustache, and YAML's comments and `null` pass, unless it is
        read `strictly`.
        """
        if isinstance(value, Hidden):
            return ""
        plain = value
        if strictly:
            if self.type is Type.BOOLEAN and value.lower() not in _BOOLEANS:
                return f"expected true or false, found {value[:60]!r}"
        elif not self.is_free_text:
            plain = value.partition(" #")[0].strip()  # as YAML reads it
            if plain in _NULLS and not self.required:
                return ""
        found = "another value" if self.secret else describe(Scalar(0, value))
        if self.one_of and self.filled_in(plain) not in self.one_of:
            meant = "" if self.secret else closest(plain, self.one_of)
            return f"expected {self.limits}, found {found}" + (
                f", did you mean {meant!r}?" if meant else ""
            )
        if self.matches and not matches(self.matches, plain.encode(errors="replace").decode()):
            return f"expected a text that matches {self.matches}, found {found}"
        if self.type in NUMBERS:
            return self._why_no_number(plain, found)
        if self.type is Type.DURATION and not SECONDS.convert(plain):
            return f"expected a duration such as 90s, 10m, 26h or 7d, found {found}"
        if self.type is Type.SCHEDULE:
            try:
                checked_cron(plain)
            except BadSchedule as error:
                return str(error)
        return ""

    def _why_no_number(self, plain: str, found: str) -> str:
        least, most = self.at_least, self.at_most
        if least is None and self.type not in (Type.INTEGER, Type.NUMBER):
            least = 0
        if most is None and self.type is Type.PORT:
            most = HIGHEST_PORT
        number = as_number(self.type, plain)
        lowest, highest = -math.inf if least is None else least, math.inf if most is None else most
        if number is not None and lowest <= number <= highest:
            return ""
        kind = "a number" if self.type in FRACTIONS else "a whole number"
        bounds = _range(least, most)
        expected = f"{kind} of {bounds}" if bounds.startswith("at") else f"{kind} {bounds}"
        return f"expected {expected.strip()}, found {found}{hint(UNITS.get(self.type), plain)}"


def as_number(type_: Type, text: str) -> float | None:
    """Return the number that the text means for that type; None if it is none."""
    bare = UNITS[type_].bare(text) if type_ in UNITS else text
    if type_ not in FRACTIONS:
        return float(bare) if _WHOLE.match(bare) else None
    try:
        number = float(bare)
    except ValueError:
        return None
    return number if math.isfinite(number) else None


def _range(least: float | None, most: float | None) -> str:
    if least is None:
        return "" if most is None else f"at most {most:.15g}"
    return f"at least {least:.15g}" if most is None else f"from {least:.15g} to {most:.15g}"
