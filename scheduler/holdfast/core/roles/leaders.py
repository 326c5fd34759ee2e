"""Keeps the elections of all endpoints of a service, and has them stored before they are shown."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from holdfast.core import effects as ef
from holdfast.core.errors import Conflict, NotFound
from holdfast.core.pacing import take
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Stored
from holdfast.core.records.pods import Pod, Task
from holdfast.core.roles.election import (
    Answer,
    Election,
    with_answer,
    with_leader,
    with_running,
    with_tasks,
)
from holdfast.core.roles.records import ROLES_PATH, elections_to_json, stored_elections
from holdfast.core.roles.role import Role, role_of
from holdfast.core.roles.status import RoleStatus
from holdfast.mesos.messages import TaskState
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec


def listening_tasks(
    service: ServiceSpec, pods: Mapping[str, Pod], spec: EndpointSpec
) -> dict[str, Task]:
    """Return by instance the task that listens on the endpoint's port, if it may run."""
    assert spec.pod is not None, "an endpoint with a role has a pod"
    found = {}
    for index in range(service.pod(spec.pod).count):
        name = f"{spec.pod}-{index}"
        if (task := listening_task(pods.get(name), spec)) is not None:
            found[name] = task
    return found


def listening_task(pod: Pod | None, spec: EndpointSpec) -> Task | None:
    """Return the task of the instance that listens on the endpoint's port, if it may run."""
    if pod is None or pod.reservation is None:
        return None
    name = next((port.task for port in pod.reservation.ports if port.name == spec.port), None)
    task = pod.server(name) if name is not None else None
    runs = task is not None and (task.uncertain or task.state is TaskState.RUNNING)
    return task if runs else None


class EndpointLeaders:
    """The leaders of one service. `status` has the endpoints whose leader is known; it changes
    only in `step`, together with the record."""

    def __init__(self, ledger: Ledger, stored: Stored) -> None:
        """`stored` are the records of the service. Raises BadRecord."""
        self._ledger = ledger
        self._elections = stored_elections(stored)
        self._record = elections_to_json(self._elections)
        self._deployed = ledger.deployed is not None
        self._roles: Mapping[str, Role] = {}
        self.status: Mapping[str, RoleStatus] = {}
        self._changes: dict[str, None] = {}
        self._followed: dict[str, tuple[str | None, str | None, int]] = {}
        """By endpoint, the pod type, port and count for which all records have been looked at."""
        self.follow()

    def follow(self) -> None:
        """Follow the changes of the ledger. Repeat that after its `begin_anew`."""
        left, self._changes = self._changes, self._ledger.changes.follow()
        self._changes.clear()
        self._changes.update(left)

    def roles(self, now: float) -> Mapping[str, Role]:
        """Return what is sure of each endpoint with a `role`, for the next step of the core."""
        before, elections = self._roles, self._elections
        self._roles = {
            spec.name: role_of(
                _of_pod(elections.get(spec.name, Election()), spec),
                spec.pod,
                before.get(spec.name),
                now,
            )
            for spec in self._ledger.service.endpoints
            if spec.role is not None and spec.pod is not None
        }
        return self._roles

    def heard(self, endpoint: str, answer: Answer, now: float) -> None:
        """Take in what an instance said."""
        if endpoint in self._elections:
            self._elections[endpoint] = with_answer(self._elections[endpoint], answer, now)

    def set_leader(self, endpoint: str, instance: str) -> str:
        """Carry out an operator's decision, and return the answer. Raises CommandRefused."""
        election = self._elections.get(endpoint)
        if election is None:
            raise NotFound(f"there is no endpoint {endpoint!r} with a `role`; nothing was changed")
        if not election.known:
            raise Conflict("not all instances were asked yet; nothing was changed. Try again soon")
        if instance not in election.seen or not election.seen[instance].claims:
            raise Conflict(
                f"{instance} does not say that it leads; nothing was changed. This command elects"
                " nobody: first promote the instance with the tools of the service"
            )
        self._elections[endpoint] = election = with_leader(election, instance)
        text = f"{instance} gets the clients of {endpoint}"
        if election.withheld:
            text += f". Stop or demote {', '.join(election.withheld)}, which may still take writes"
        return text

    def step(self, now: float) -> Iterator[ef.Effect]:
        """Take in which tasks run. Yield the record if it has changed, and lines for the log."""
        ledger, changed = self._ledger, take(self._changes, len(self._changes))
        specs = [spec for spec in ledger.service.endpoints if spec.role is not None]
        elections = {spec.name: self._with_tasks(spec, changed, now) for spec in specs}
        self._followed = {spec.name: self._basis(spec) for spec in specs}
        self._deployed = ledger.deployed is not None
        record = elections_to_json(elections, self._record)
        before, self._record = self._record, record
        done = ledger.uninstalling is not None and ledger.uninstalling.deregistering
        if record != before and not done:
            yield ef.Write(ROLES_PATH, record)
        status = {
            name: _status(election, self.status.get(name), now)
            for name, election in elections.items()
            if election.known
        }
        self._elections = {
            name: replace(election, changed=frozenset()) for name, election in elections.items()
        }
        for name, each in status.items():
            told = self.status.get(name)
            if told is not None and each == replace(told, starting=each.starting):
                continue
            if each.withheld:
                # In a switchover claims overlap for a moment. If that lasts, its failure tells.
                if not any(s.is_running and s.endpoint == name for s in ledger.switchovers):
                    yield ef.Log(each.alarm(name), warning=True)
            elif each.elected is not None:
                yield ef.Log(f"endpoint {name}: {each.leader or 'no instance'} leads")
        self.status = status

    def _basis(self, spec: EndpointSpec) -> tuple[str | None, str | None, int]:
        return spec.pod, spec.port, self._ledger.service.pod(spec.pod or "").count

    def _with_tasks(self, spec: EndpointSpec, changed: Iterable[str], now: float) -> Election:
        """Return the election of the endpoint with the tasks that run now."""
        ledger = self._ledger
        election = _of_pod(self._elections.get(spec.name, Election()), spec)
        if self._followed.get(spec.name) != self._basis(spec):
            tasks = listening_tasks(ledger.service, ledger.pods, spec)
            running = {name: task.id for name, task in tasks.items()}
            return with_running(election, running, now, deployed=self._deployed)
        own = (
            name for name in changed if type_of(name) == spec.pod and ledger.rank(name) is not None
        )
        found = ((name, listening_task(ledger.pods.get(name), spec)) for name in own)
        ids = {name: task.id if task else None for name, task in found}
        return with_tasks(election, ids, now, deployed=self._deployed)


def _status(election: Election, before: RoleStatus | None, now: float) -> RoleStatus:
    """`before` is the status as it was when `changed` was last emptied."""
    names = election.changed if before else frozenset(election.running)
    before = before or RoleStatus(None, since=now)
    leader, withheld = election.leader, election.withheld
    same = bool(withheld) if before.withheld else not withheld and leader == before.leader
    silent, starting = before.silent, before.starting
    if other := {name for name in names if _is_silent(election, name) != (name in silent)}:
        kept = {name: since for name, since in silent.items() if name not in other}
        silent = kept | {name: now for name in sorted(other) if name not in silent}
    if other := {name for name in names if _is_starting(election, name) != (name in starting)}:
        starting ^= other
    lapsed = before.lapsed
    if other := {n for n in names if (n in silent and n in election.seen) != (n in lapsed)}:
        lapsed ^= other
    # The time for the first election begins when the instances have started.
    is_too_early = election.elected is None and not withheld and bool(before.starting)
    since = before.since if same and not is_too_early else now
    return RoleStatus(leader, withheld, election.elected, since, silent, starting, lapsed)


def _is_silent(election: Election, name: str) -> bool:
    return name in election.running and (name not in election.seen or election.seen[name].silent)


def _is_starting(election: Election, name: str) -> bool:
    seen = election.seen.get(name)
    return seen is not None and seen.ready is False and not (seen.leads or seen.silent)


def _of_pod(election: Election, spec: EndpointSpec) -> Election:
    """Forget the leaders of another pod, which the endpoint had before an update."""
    if election.elected is None or election.elected.rpartition("-")[0] == spec.pod:
        return election
    return replace(election, elected=None, former=frozenset(), known=False, leader=None)
