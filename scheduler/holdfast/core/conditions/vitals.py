"""What the scheduler's process knows of itself, beside the core."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple


class Failing(NamedTuple):
    """Work in the background that has failed `since` then, and `why` it did last."""

    since: float
    why: str


class RecordsCopy(NamedTuple):
    """When the records were last copied to a repository, or else when the scheduler began to try;
    and how that has failed since."""

    at: float
    failing: Failing | None = None


class FailingLogin(NamedTuple):
    """A service account has got no new token `since` then. Its last one `ends` then."""

    since: float
    why: str
    ends: float


class TooFewStandbys(NamedTuple):
    """Of the `wanted` number, only those at the addresses `waiting` are there, `since` then."""

    since: float
    wanted: int
    waiting: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Vitals:
    """Times are in seconds since the epoch. `now` is the core's time; None if it is not known.

    `store_lost` is since when ZooKeeper does not answer. `api_certificate_ends` is None without a
    certificate, `records_copy` without a repository for the records. By route, `notifications` has
    how many wait, and `routes` what keeps them from being sent. `announcements` are the `on-change`
    commands that fail, by service and endpoint. `tokens` has when those of the API expire, by
    name. `credentials_invalid` is since when their file is. `login` is that of the service account.
    """

    now: float | None = None
    store_lost: float | None = None
    api_certificate_ends: float | None = None
    notifications: Mapping[str, int] = field(default_factory=dict)
    routes: Mapping[str, Failing] = field(default_factory=dict)
    announcements: Mapping[tuple[str, str], Failing] = field(default_factory=dict)
    records_copy: RecordsCopy | None = None
    tokens: Mapping[str, float] = field(default_factory=dict)
    credentials_invalid: float | None = None
    login: FailingLogin | None = None
    standbys: TooFewStandbys | None = None
    refused_inputs: Failing | None = None
    """Why files or variables of this scheduler were refused at its start."""
    behind_since: float | None = None
    """Since when the views may lack what the master has told."""
    master_silence: float = 0.0
    """For so many seconds the master has owed an answer or a heartbeat."""

    def is_behind(self, seconds: float) -> bool:
        """Return whether that has been so for this long."""
        since, now = self.behind_since, self.now
        return since is not None and now is not None and now - since >= seconds


UNKNOWN = Vitals()
"""Of a core without a process around it."""
