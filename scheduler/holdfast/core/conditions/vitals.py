"""Defines the vitals: the state of the scheduler process, apart from the state of its services.

The core does no input or output, so it cannot know whether ZooKeeper answers, or whether
notifications are delivered. `daemon/vitals.py` collects these facts from the process. Then
`scheduler.py` in this package turns them into conditions, the faults that operators are shown.

All points in time are in seconds since the epoch.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple


class BackgroundFailure(NamedTuple):
    """A background job of the scheduler that keeps failing."""

    since: float
    """When the failures began."""
    why: str
    """The reason for the latest failure."""


class RecordsCopy(NamedTuple):
    """The state of the job that copies the scheduler's records from ZooKeeper to a repository."""

    copied_at: float
    """When the last copy succeeded. Before the first success, when the scheduler began to try."""
    failing: BackgroundFailure | None = None
    """How the job has failed since then, or None if it has not failed."""


class FailingLogin(NamedTuple):
    """A DC/OS service account that gets no new token."""

    since: float
    """When the failures began."""
    why: str
    """The reason for the latest failure."""
    token_expires_at: float
    """When the last token expires or has expired. It is 0 if no expiry is known."""


class TooFewStandbys(NamedTuple):
    """A lack of standby schedulers, which take over when the leading scheduler fails."""

    since: float
    """Since when too few standbys exist."""
    wanted: int
    """The number of standbys that `--standbys` asks for."""
    waiting: tuple[str, ...]
    """The addresses of the standbys that exist."""


@dataclass(frozen=True, slots=True)
class Vitals:
    """The state of the scheduler process at one moment. The defaults mean that nothing is wrong."""

    now: float | None = None
    """The time on the core's clock, or None if it is not known."""
    zookeeper_lost_since: float | None = None
    """Since when ZooKeeper does not answer, or None while it answers."""
    api_certificate_ends: float | None = None
    """When the TLS certificate of the API expires, or None if the API has no certificate."""
    pending_notifications: Mapping[str, int] = field(default_factory=dict)
    """By route (a receiver of notifications), the number of notifications that wait to be sent."""
    failing_routes: Mapping[str, BackgroundFailure] = field(default_factory=dict)
    """By route, the failure that keeps its notifications from being sent."""
    failing_announcements: Mapping[tuple[str, str], BackgroundFailure] = field(default_factory=dict)
    """By (service, endpoint), the failure of the `on-change` shell command, which publishes the
    addresses of the endpoint."""
    records_copy: RecordsCopy | None = None
    """The state of the copies of the records, or None if no repository is configured for them."""
    token_expiries: Mapping[str, float] = field(default_factory=dict)
    """By name, when each access token of the API expires."""
    credentials_invalid_since: float | None = None
    """Since when the file of `--api-credentials` is invalid, or None."""
    login: FailingLogin | None = None
    """The failure of the service account's login, or None."""
    standbys: TooFewStandbys | None = None
    """The lack of standby schedulers, or None if enough exist."""
    refused_inputs: BackgroundFailure | None = None
    """Why this scheduler has refused its own files or variables at its start, or None."""
    lagging_since: float | None = None
    """Since when the snapshots that the API reads may lack messages that the master has sent, as
    when the scheduler has a backlog of events. It is None while the snapshots are current."""
    master_silence: float = 0.0
    """For how many seconds a response or a heartbeat of the master has been outstanding."""

    def has_lagged_for(self, seconds: float) -> bool:
        """Return whether the API's snapshots have lagged for at least this many seconds."""
        if self.lagging_since is None or self.now is None:
            return False
        return self.now - self.lagging_since >= seconds


NO_VITALS = Vitals()
"""The vitals for a caller that has no scheduler process to ask, such as the core or a test."""
