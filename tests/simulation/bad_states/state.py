"""A row of the table of bad states."""

from collections.abc import Callable
from dataclasses import dataclass

from holdfast.core.conditions.codes import ConditionCode


@dataclass(frozen=True)
class State:
    """`make` installs a healthy service on a stage, and brings it into the state. It returns how
    the state is mended: OWN_COMMAND, a function, or None if that is not tried.

    `health` is the status of /v1/health if it is 500 or more, as in 0.4.0.
    """

    code: ConditionCode
    make: Callable
    task_fails: bool = False
    health: int | None = None
    slow: bool = False


OWN_COMMAND = object()
"""The operator types the command that the condition names."""


class Table(list):
    def row(self, code, **more):
        def add(make):
            self.append(State(code, make, **more))
            return make

        return add
