"""Describes the means that the scheduler's process has for failure drills.

A drill causes a failure on purpose, and checks that the service survives it and that operators are
notified. The core does no input or output, so the process sends it these facts in an event. The
core uses them to decide which drills can run. The facts are not stored in ZooKeeper, but the
recordings in `tests/records/` contain the names of the fields.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.service.model import Fault


@dataclass(frozen=True, slots=True)
class DrillSite:
    """The facts about the scheduler's process and its cluster that drills depend on."""

    playground: Mapping[Fault, str] | None = field(default=None, hash=False)
    """The faults that a playground, Holdfast's local test cluster, can be asked to cause. Each
    value says why the playground cannot cause the fault, or is "" if it can. The field is None on
    any other cluster."""
    has_successor: bool = False
    """Whether a standby scheduler waits, or something restarts this scheduler when it exits."""
    told: frozenset[str] = frozenset()
    """The names of the services about whose failures operators are notified. Notifications go to
    routes, such as a webhook, which the scheduler's option `--notify` configures."""
    after: float = 0.0
    """For how many seconds a failure must last before a route is notified, outside a drill."""
    troubles: tuple[str, ...] = ()
    """The problems of the process itself, such as a failing route. Each is a text with the
    code and the headline of the problem."""


DEFAULT_DRILL_SITE = DrillSite()
"""The facts that the core assumes until the process has sent its own."""
