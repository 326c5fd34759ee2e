"""Collects what the parts of the scheduler's process know of themselves."""

import time
from collections.abc import Callable
from dataclasses import dataclass, field

from holdfast.api.auth.credentials_file import CredentialsFile
from holdfast.api.server.server import ApiServer
from holdfast.core.conditions.vitals import (
    BackgroundFailure,
    FailingLogin,
    RecordsCopy,
    TooFewStandbys,
    Vitals,
)
from holdfast.daemon.refused_inputs import RefusedInputs
from holdfast.discovery.announcer import Announcer
from holdfast.mesos.service_account import ServiceAccount
from holdfast.notify.notifier import Notifier
from holdfast.notify.sender import Sender
from holdfast.state.zookeeper import ZooKeeperStore


@dataclass
class Monitor:
    """Each part is set once it exists. `clock` is the core's. `standbys` is how many there
    should be. Safe from any thread."""

    store: ZooKeeperStore
    sender: Sender | None
    server: ApiServer | None = None
    announcer: Announcer | None = None
    notifier: Notifier | None = None
    credentials: CredentialsFile | None = None
    account: ServiceAccount | None = None
    standbys: int = 0
    refused: RefusedInputs = field(default_factory=RefusedInputs)
    clock: Callable[[], float] = time.time
    behind_since: Callable[[], float | None] = lambda: None
    master_silence: Callable[[], float] = float
    _store_lost: float | None = None
    _invalid: float | None = None
    _login_fails: float | None = None
    _too_few: float | None = None
    _records_copy: RecordsCopy | None = None

    def copied(self, failure: str = "") -> None:
        """Note that the records were copied, or why not; and that the first try is to come."""
        now, before = self.clock(), self._records_copy
        if before is None or not failure:
            self._records_copy = RecordsCopy(now)
        else:
            since = before.failing.since if before.failing else now
            self._records_copy = RecordsCopy(before.copied_at, BackgroundFailure(since, failure))

    def vitals(self) -> Vitals:
        now, sender = self.clock(), self.sender
        self._store_lost = None if self.store.connected else self._store_lost or now
        routes = sender.failing(now) if sender else {}
        if sender and self.notifier and self.notifier.broken:
            routes = dict.fromkeys(sender.waiting(), self.notifier.broken)
        file = self.credentials
        tokens = file.current().tokens.values() if file else ()
        self._invalid = (self._invalid or now) if file and not file.is_valid else None
        return Vitals(
            now=now,
            zookeeper_lost_since=self._store_lost,
            api_certificate_ends=self.server.certificate_ends if self.server else None,
            pending_notifications=sender.waiting() if sender else {},
            failing_routes=routes,
            failing_announcements=self.announcer.failing(now) if self.announcer else {},
            records_copy=self._records_copy,
            token_expiries={each.name: each.expires for each in tokens if each.expires is not None},
            credentials_invalid_since=self._invalid,
            login=self._login(now),
            standbys=self._standbys(now),
            refused_inputs=self.refused.failing(),
            lagging_since=self.behind_since(),
            master_silence=self.master_silence(),
        )

    def _standbys(self, now: float) -> TooFewStandbys | None:
        if not self.standbys or len(waiting := self.store.waiting) >= self.standbys:
            self._too_few = None
            return None
        since = self._too_few = self._too_few or now
        return TooFewStandbys(since, self.standbys, waiting)

    def _login(self, now: float) -> FailingLogin | None:
        if self.account is None or not (why := self.account.failure):
            self._login_fails = None
            return None
        since = self._login_fails = self._login_fails or now
        return FailingLogin(since, why, self.account.token_ends)
