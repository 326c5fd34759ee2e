"""Checks in Mesos for an existing service before a scheduler without records subscribes.

It continues only after the master has confirmed that there is nothing of the service.
"""

import sys
from collections.abc import Callable, Collection, Container, Sequence
from dataclasses import dataclass
from threading import Event

import structlog

from holdfast.core.framework.config import Framework
from holdfast.core.placement.owner import FRAMEWORK_ID_LABEL, SERVICE_LABEL
from holdfast.core.tasks.presence import ServiceTrace, find_foreign_traces, find_own_traces
from holdfast.engine.exit import EXIT_ALREADY_THERE, EXIT_REFUSED_BY_MASTER, Fatal
from holdfast.mesos.access import Access
from holdfast.mesos.backoff import Backoff
from holdfast.mesos.inventory import NoInventory
from holdfast.mesos.leader import LeaderDetector, MasterAddressError
from holdfast.mesos.messages import Presence
from holdfast.mesos.presence import ask_presence
from holdfast.mesos.service_account import LoginRefused

UNSEEN = "unseen"
"""The value of --ignore-framework that ignores everything the principal is not allowed to see."""

LEADER_SECONDS = 5.0
LOOKS = 3
"""How often something must be missing to count as hidden: frameworks and agents can register
between two questions.
"""

SETTLE_SECONDS = 30.0
"""Seconds that agents may need to find a new master, whose registry may not list them."""

PAUSE_SECONDS = 10.0
"""Seconds before a scheduler that must not start exits: some supervisors restart it at once, and
each start asks the master.
"""

log = structlog.get_logger("holdfast")


@dataclass(frozen=True, slots=True)
class FirstStart:
    """A framework that is about to subscribe for the first time. `service` is None for a framework
    with many services.

    `begun`: there are records, but none of a framework. `zookeeper`: the address of the records.
    """

    framework: Framework
    service: str | None
    begun: bool
    zookeeper: str
    ignored: Collection[str]
    uninstalls: bool = False
    adopts: bool = False
    rebuilds: bool = False
    """Whether records are to be made of what is there, so that finding it is no reason to stop."""
    remedy: Callable[[], str] = lambda: ""
    """Tells whether the records can be made again, if it is refused."""

    def claims(self, presence: Presence) -> tuple[ServiceTrace, ...]:
        """Return what exists of the service in Mesos."""
        return find_own_traces(presence, self.framework.name, self.service, self.begun)

    def refusal(self, presence: Presence) -> str | None:
        """Return why it must not subscribe, or why its uninstall is not complete; None if it may
        subscribe.
        """
        if self.rebuilds or (self.adopts and not self.uninstalls and not self._has_own(presence)):
            return None
        found = self.claims(presence)
        if self.uninstalls:
            living = {one.id for one in presence.frameworks if not one.completed}
            found = tuple(
                claim for claim in found if claim.framework_id in living and not claim.abandoned
            )
        else:
            found += find_foreign_traces(presence, self.framework.name, self.framework.principal)
            found = tuple(claim for claim in found if claim.framework_id not in self.ignored)
            if any(claim.made_by for claim in found) and not self._has_own(presence):
                return _told_of_foreign(self.framework.name, found, "add")
        return self._told(found) if found else None

    def _has_own(self, presence: Presence) -> bool:
        """Return whether Holdfast has reserved anything for it, so that its records are lost."""
        ids = {claim.framework_id for claim in self.claims(presence)}.difference(self.ignored)
        labels = (item.resource.labels for item in presence.held)
        return any(SERVICE_LABEL in each and each.get(FRAMEWORK_ID_LABEL) in ids for each in labels)

    def _told(self, found: Sequence[ServiceTrace]) -> str:
        name, listed = self.framework.name, _listed(found)
        where = (
            "Start this scheduler with the ZooKeeper that has its records (--zookeeper, "
            "FRAMEWORK_ZOOKEEPER), or"
        )
        restore = f"{where} restore them."
        if self.uninstalls:
            return (
                f"{name} was not uninstalled: ZooKeeper {self.zookeeper} has no records of it, "
                f"but it exists in Mesos:{listed}\nNothing was changed. {restore}"
            )
        return (
            f"{name} was not started: ZooKeeper {self.zookeeper} has no records of its "
            f"framework, but parts of it exist in Mesos:{listed}\nStarted as a new service, it "
            "would run a second time, with empty volumes next to that data. Nothing was "
            f"changed, and running tasks keep running. {restore}{self.remedy()}\nOnly to start a "
            f"new service without that data, add: {_flags(found)}"
        )

    def hidden(self, presence: Presence) -> str | None:
        """Return why the master cannot confirm that the service is new: what the principal may not
        see.
        """
        if not presence.hidden or self.uninstalls or UNSEEN in self.ignored:
            return None
        return (
            f"{self.framework.name} was not started: ZooKeeper {self.zookeeper} has no records "
            f"of its framework, and principal {self.framework.principal!r} is not allowed to "
            f"see everything in Mesos: some {' and '.join(presence.hidden)} are missing. If the "
            "service already exists there, it would run a second time, with empty volumes next "
            "to its data. Nothing was changed. Allow the principal to see them (ACLs of the "
            "master).\nOnly if you are sure that the service is new, add: --ignore-framework "
            f"{UNSEEN}"
        )


def _told_of_foreign(name: str, found: Sequence[ServiceTrace], how: str) -> str:
    return (
        f"{name} was not started: another scheduler has volumes for a service "
        f"with this name or principal:{_listed(found)}\nThe service would start with empty "
        "volumes next to that data. Nothing was changed. To take the volumes over, add --adopt, "
        "and then use `holdfast adopt` (docs/install/adopting.md)."
        f"\nOnly to start a new service without that data, {how}: {_flags(found)}"
    )


def _listed(found: Sequence[ServiceTrace]) -> str:
    return "".join(f"\n  framework {one.framework_id}: {one.text}" for one in found)


def _flags(found: Sequence[ServiceTrace]) -> str:
    return " ".join(dict.fromkeys(f"--ignore-framework {one.framework_id}" for one in found))


def await_presence(
    start: FirstStart, access: Access, detector: LeaderDetector, stop: Event
) -> None:
    """Return when the service may subscribe or `stop` is set. Raises Fatal if it must not.

    Waits for agents that have not registered with a new master yet, which does not know their tasks
    and frameworks.
    """
    looks = 0
    backoff = Backoff(1.0, 30.0)
    told = ""
    while not stop.is_set():
        try:
            presence = _ask(access, detector)
        except (MasterAddressError, LoginRefused, NoInventory) as error:
            problem = str(error)
            if isinstance(error, LoginRefused) or getattr(error, "status", None) in (401, 403):
                if UNSEEN in start.ignored:
                    return
                raise _denied(problem) from error
        else:
            if presence is None:
                return
            refusal = start.refusal(presence)
            if refusal is not None:
                _refuse(refusal, stop)
            hidden = start.hidden(presence)
            waits = _has_yet_to_hear(presence)
            if hidden is None and waits is None:
                if start.uninstalls:
                    for left in start.claims(presence):
                        log.warning(f"left of framework {left.framework_id}: {left.text}")
                return
            looks += hidden is not None
            if hidden is not None and looks >= LOOKS:
                _refuse(hidden, stop)
            problem = waits or "the Mesos master hides some of its frameworks or resources"
        if problem != told:
            log.warning("no subscription yet; trying again", reason=problem)
            told = problem
        stop.wait(backoff.next())


def why_not_added(
    name: str, to: Framework, ignored: Container[str], access: Access, url: Callable[[], str | None]
) -> str | None:
    """Return why a framework of many services must not begin that service; None if it may.

    Services can be added while a master or an agent is away, so only volumes that are seen count.
    """
    try:
        foreign = find_foreign_traces(ask_presence(access, url()), name, to.principal)
    except NoInventory as error:
        log.warning(f"cannot check whether another scheduler has volumes of {name}: {error}")
        return None
    found = [claim for claim in foreign if claim.framework_id not in ignored]
    return _told_of_foreign(name, found, "restart the scheduler with") if found else None


def _has_yet_to_hear(presence: Presence) -> str | None:
    """Return why a new master may not know all running tasks yet; None if it does."""
    if presence.silent:
        hosts = ", ".join(presence.silent)
        return f"a new Mesos master leads and has not heard from {hosts} yet"
    if presence.took_over is not None and presence.took_over < SETTLE_SECONDS:
        return "a new Mesos master leads, and agents are still registering"
    return None


def _ask(access: Access, detector: LeaderDetector) -> Presence | None:
    """Return the answer of the leading master; None if the detector was closed."""
    master = detector.detect(None, LEADER_SECONDS)
    return ask_presence(access, master.url) if master else None


def _denied(why: str) -> Fatal:
    return Fatal(
        f"The Mesos master does not allow this scheduler to read its state: {why}. Without "
        "records the scheduler must check that the service does not exist yet. Nothing was "
        "changed; tasks keep running. Give it valid credentials: those of scheduler.principal "
        "with --principal-secret-file, or a service account.\nOnly if you are sure that the "
        f"service is new, add: --ignore-framework {UNSEEN}",
        EXIT_REFUSED_BY_MASTER,
    )


def _refuse(why: str, stop: Event) -> None:
    if not sys.stderr.isatty():
        log.error(why)
        log.warning(
            f"this process exits in {PAUSE_SECONDS:g} s, so that it does not restart too often"
        )
        stop.wait(PAUSE_SECONDS)
    raise Fatal(why, EXIT_ALREADY_THERE)
