"""Errors that end a command: a message on standard error, and an exit code for scripts.

The codes are documented in docs/reference/cli.md; 1 and 2 are those of click.
"""

from collections.abc import Sequence

import click

from holdfast_cli.display.terminal import for_terminal

EXIT_TROUBLE = 6
EXIT_INVALID = 9
EXIT_ATTENTION = 11
EXIT_NOT_COMPLIANT = 12
EXIT_NOT_PROVEN = 13


class Failure(click.ClickException):
    """`message` says what happened and what to do next. Exit code 1."""

    def format_message(self) -> str:
        return str(for_terminal(self.message))


class Unreachable(Failure):
    """No scheduler answered."""

    exit_code = 3


class NotFound(Failure):
    """The scheduler has nothing of that name."""

    exit_code = 4


class ManyServices(NotFound):
    """The command is for one service, and the scheduler at the URL runs many: `services`, as they
    are named in paths."""

    def __init__(self, services: Sequence[str]) -> None:
        options = " or ".join(f"`-s {name}`" for name in services)
        text = f"This scheduler runs many services. To choose one, add {options}."
        if not services:
            text = "This scheduler runs many services, but has none yet: `holdfast service add`."
        super().__init__(text)
        self.services = services


class Refused(Failure):
    """The scheduler refused the command; nothing was changed."""

    exit_code = 5


class Unknown(Failure):
    """Credentials are missing, wrong or expired."""

    exit_code = 7


class NotAllowed(Failure):
    """The user's role does not permit this."""

    exit_code = 8


class Trouble(Failure):
    """The scheduler failed to carry out the command."""

    exit_code = EXIT_TROUBLE


class Invalid(Failure):
    """A definition, an update or options are invalid."""

    exit_code = EXIT_INVALID


class TimedOut(Failure):
    """The time of --timeout is over."""

    exit_code = 10
