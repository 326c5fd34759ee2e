"""What the scheduler's process has for drills. It is not stored."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.service.model import Fault


@dataclass(frozen=True, slots=True)
class DrillSite:
    """`playground` has the faults that a playground can be asked for, each with "" or with why it
    cannot cause it; None on any other cluster. `has_successor` says that a standby waits, or that
    something restarts this scheduler. `told` are the services whose failures a route of `--notify`
    gets, and `after` the seconds after which it does outside a drill. `troubles` has the
    conditions of the process itself, such as a failing route, as "code: headline".
    """

    playground: Mapping[Fault, str] | None = field(default=None, hash=False)
    has_successor: bool = False
    told: frozenset[str] = frozenset()
    after: float = 0.0
    troubles: tuple[str, ...] = ()


NO_SITE = DrillSite()
