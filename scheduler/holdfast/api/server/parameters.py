"""Types of path and query parameters, and the parameters that several resources have."""

from typing import Annotated

from fastapi import HTTPException, Path, Query
from pydantic import BeforeValidator


class Invalid(ValueError):
    """A parameter has an invalid value; `{name}` in the message stands for the parameter."""

    def about(self, name: str) -> str:
        return str(self).replace("{name}", name, 1)


def _flag(given: object) -> bool:
    if given not in (False, "", "true", "false"):
        raise Invalid("`{name}` must be true or false. Nothing was changed.")
    return given == "true"


Flag = Annotated[bool, BeforeValidator(_flag)]
"""Accepts only `true`, `false` and nothing, whereas pydantic would take `1` and `yes`, too."""


def number_in(given: str, minimum: int, maximum: int) -> int:
    """Return the number in a parameter, which has only digits. Raises Invalid."""
    digits = given.isascii() and given.isdigit() and len(given) < 20
    if not digits or not minimum <= int(given) <= maximum:
        raise Invalid(f"{{name}} is {given[:40]!r}; expected a number from {minimum} to {maximum}.")
    return int(given)


def between(minimum: int, maximum: int) -> BeforeValidator:
    """Return the validator of a number."""
    return BeforeValidator(lambda given: number_in(str(given), minimum, maximum))


def required_number(name: str, given: str | None, maximum: int) -> int:
    """Return a positive number that FastAPI does not check. Raises HTTPException."""
    try:
        return number_in(given or "", 1, maximum)
    except Invalid as invalid:
        raise HTTPException(400, invalid.about(name)) from None


def in_path(description: str, example: str) -> object:
    return Path(description=description, examples=[example])


PodName = Annotated[str, in_path("A pod instance.", "hello-0")]
PodType = Annotated[str, in_path("A pod type.", "hello")]
Force = Annotated[Flag, Query(description="true: ignore max-unavailable and the disruption check.")]
