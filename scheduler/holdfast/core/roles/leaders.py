"""Keeps track of the leader of each endpoint of a service, stores it, and logs its changes.

An endpoint with a `role` in svc.yml points at the *leader* of a service, for example the primary of
a database. The scheduler asks each instance once a second whether it leads. An `Election` holds the
answers for one endpoint, and `election.py` decides from them which instance gets the clients. An
instance that says yes *claims* the lead. A claim that does not get the clients is *withheld*: it
may come from a former leader with old data. An operator can settle that with `set_leader`.

There are two results. `status` is for clients and operators. `roles` is a stricter summary of only
the fresh answers, by which the core decides about stops.

`framework/service.py` has one `EndpointLeaders` for each service. It passes the answers on, and
calls `step` after them and after each step of the core. `step` changes the published `status` and
yields the write to ZooKeeper together. So clients never see a leader that is not stored, and a new
scheduler knows which instances have led.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from holdfast.core import effects as ef
from holdfast.core.errors import Conflict, NotFound
from holdfast.core.pacing import take_first
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Stored
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.roles.election import (
    Election,
    RoleAnswer,
    with_answer,
    with_changed_tasks,
    with_leader,
    with_running_tasks,
)
from holdfast.core.roles.records import ROLES_PATH, elections_to_json, stored_elections
from holdfast.core.roles.role import EndpointRole, role_of
from holdfast.core.roles.status import RoleStatus
from holdfast.mesos.messages import TaskState
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec


def listening_tasks(
    service: ServiceSpec, pods: Mapping[str, Pod], endpoint: EndpointSpec
) -> dict[str, Task]:
    """Return the `listening_task` of each instance that has one, by the name of the instance."""
    assert endpoint.pod is not None, "an endpoint with a role has a pod"
    tasks = {}
    for index in range(service.pod(endpoint.pod).count):
        instance = f"{endpoint.pod}-{index}"
        if (task := listening_task(pods.get(instance), endpoint)) is not None:
            tasks[instance] = task
    return tasks


def listening_task(pod: Pod | None, endpoint: EndpointSpec) -> Task | None:
    """Return the task of the instance that has the endpoint's port; None unless it may be running.

    A task on an unreachable agent may be running.
    """
    if pod is None or pod.reservation is None:
        return None
    ports = pod.reservation.ports
    task_name = next((port.task for port in ports if port.name == endpoint.port), None)
    # `pod.server` also finds a task that dcos-commons or Marathon still runs, before its adoption.
    task = pod.server(task_name) if task_name is not None else None
    may_run = task is not None and (task.uncertain or task.state is TaskState.RUNNING)
    return task if may_run else None


class _EndpointScope(NamedTuple):
    """The parts of svc.yml that decide which tasks belong to an endpoint."""

    pod_type: str | None
    """The pod type of the instances."""
    port: str | None
    """The name of the port."""
    instance_count: int
    """The `count` of the pod type."""


class EndpointLeaders:
    """The elections of all endpoints with a `role` of one service."""

    def __init__(self, ledger: Ledger, stored: Stored) -> None:
        """Load the elections from `stored`, the records of the service. Raises BadRecord."""
        self._ledger = ledger
        """The records of the service in memory."""
        self._elections = stored_elections(stored)
        """The elections, by the name of the endpoint."""
        self._record = elections_to_json(self._elections)
        """The elections as they were last stored."""
        self._was_deployed = ledger.deployed_config_id is not None
        """Whether the service's first deployment was complete at the previous step. Elections trust
        an instance less if it has joined later."""
        self._roles: Mapping[str, EndpointRole] = {}
        """The last result of `roles`."""
        self.status: Mapping[str, RoleStatus] = {}
        """The published state, by endpoint. An endpoint is missing until all its instances have
        been asked. Only `step` changes this attribute."""
        self._changed_instances: dict[str, None] = {}
        """The instances whose record has changed since the last step. The ledger adds them."""
        self._scanned_scopes: dict[str, _EndpointScope] = {}
        """By endpoint, the scope for which all instances have been scanned. While the scope stays
        the same, a step reads only the changed instances."""
        self.follow_changes()

    def follow_changes(self) -> None:
        """Register with the ledger for changes of instances.

        Call this again after a change of svc.yml, because the ledger then drops all registrations.
        """
        unprocessed = self._changed_instances
        self._changed_instances = self._ledger.changes.follow()
        self._changed_instances.clear()  # a new registration begins with all instances
        self._changed_instances.update(unprocessed)

    def roles(self, now: float) -> Mapping[str, EndpointRole]:
        """Return the current role of each endpoint, by name, for the next step of the core."""
        roles = {}
        for endpoint in self._ledger.service.endpoints:
            if endpoint.role is not None and endpoint.pod is not None:
                election = self._election_of(endpoint)
                previous = self._roles.get(endpoint.name)
                roles[endpoint.name] = role_of(election, endpoint.pod, previous, now)
        self._roles = roles
        return roles

    def on_answer(self, endpoint: str, answer: RoleAnswer, now: float) -> None:
        """Add the answer of an instance to the election of the endpoint."""
        if endpoint in self._elections:
            self._elections[endpoint] = with_answer(self._elections[endpoint], answer, now)

    def set_leader(self, endpoint: str, instance: str) -> str:
        """Give the clients to the instance that an operator has chosen, and return the reply.

        Raises NotFound or Conflict. The instance must itself say that it leads.
        """
        election = self._elections.get(endpoint)
        if election is None:
            raise NotFound(f"there is no endpoint {endpoint!r} with a `role`; nothing was changed")
        if not election.has_asked_all:
            raise Conflict("not all instances were asked yet; nothing was changed. Try again soon")
        if instance not in election.histories or not election.histories[instance].claims:
            raise Conflict(
                f"{instance} does not say that it leads; nothing was changed. This command elects"
                " nobody: first promote the instance with the tools of the service"
            )
        election = with_leader(election, instance)
        self._elections[endpoint] = election
        reply = f"{instance} gets the clients of {endpoint}"
        if election.withheld:
            reply += f". Stop or demote {', '.join(election.withheld)}, which may still take writes"
        return reply

    def step(self, now: float) -> Iterator[ef.Effect]:
        """Update the elections with the tasks that run now, and publish the new `status`.

        Yield the write of the record if it has changed, and the lines to log. The caller must
        consume the iterator completely.
        """
        ledger = self._ledger
        changed_instances = take_first(self._changed_instances, len(self._changed_instances))
        endpoints = [endpoint for endpoint in ledger.service.endpoints if endpoint.role is not None]
        elections = {
            endpoint.name: self._election_with_current_tasks(endpoint, changed_instances, now)
            for endpoint in endpoints
        }
        self._scanned_scopes = {endpoint.name: self._scope_of(endpoint) for endpoint in endpoints}
        self._was_deployed = ledger.deployed_config_id is not None

        previous_record = self._record
        record = elections_to_json(elections, previous_record)
        self._record = record
        # In the last stage of an uninstall, the records of the service are being deleted.
        is_being_deleted = ledger.uninstalling is not None and ledger.uninstalling.deregistering
        if record != previous_record and not is_being_deleted:
            yield ef.Write(ROLES_PATH, record)

        statuses = {
            name: _status_of(election, self.status.get(name), now)
            for name, election in elections.items()
            if election.has_asked_all
        }
        # The record and the statuses have now used each election's set of changed instances.
        self._elections = {
            name: replace(election, changed=frozenset()) for name, election in elections.items()
        }
        for name, status in statuses.items():
            yield from self._log_change(name, status)
        self.status = statuses

    def _log_change(self, endpoint: str, status: RoleStatus) -> Iterator[ef.Log]:
        """Yield a log line if the leader or the withheld claims differ from the published ones."""
        published = self.status.get(endpoint)
        # A change of only the instances that are still starting is not logged.
        if published is not None and status == replace(published, starting=status.starting):
            return
        if status.withheld:
            # In a switchover (a planned handover of the lead), claims overlap for a moment. If the
            # overlap lasts, the switchover fails and logs that itself.
            is_switching_over = any(
                switchover.is_running and switchover.endpoint == endpoint
                for switchover in self._ledger.switchovers
            )
            if not is_switching_over:
                yield ef.Log(status.withheld_warning(endpoint), warning=True)
        elif status.elected is not None:
            yield ef.Log(f"endpoint {endpoint}: {status.leader or 'no instance'} leads")

    def _scope_of(self, endpoint: EndpointSpec) -> _EndpointScope:
        instance_count = self._ledger.service.pod(endpoint.pod or "").count
        return _EndpointScope(endpoint.pod, endpoint.port, instance_count)

    def _election_of(self, endpoint: EndpointSpec) -> Election:
        """Return the endpoint's election, without its leaders if svc.yml changed its pod type."""
        election = self._elections.get(endpoint.name, Election())
        if election.elected is None:  # `elected` is the instance that got the clients last
            return election
        elected_pod_type = election.elected.rpartition("-")[0]
        if elected_pod_type == endpoint.pod:
            return election
        return replace(
            election, elected=None, former_leaders=frozenset(), has_asked_all=False, leader=None
        )

    def _election_with_current_tasks(
        self, endpoint: EndpointSpec, changed_instances: Iterable[str], now: float
    ) -> Election:
        """Return the endpoint's election with the tasks that run now."""
        ledger = self._ledger
        election = self._election_of(endpoint)
        if self._scanned_scopes.get(endpoint.name) != self._scope_of(endpoint):
            tasks = listening_tasks(ledger.service, ledger.pods, endpoint)
            running = {instance: task.id for instance, task in tasks.items()}
            return with_running_tasks(election, running, now, deployed=self._was_deployed)

        task_ids: dict[str, str | None] = {}
        for instance in changed_instances:
            # An instance has no position if svc.yml no longer asks for it.
            if (
                type_of(instance) == endpoint.pod
                and ledger.position_if_wanted(instance) is not None
            ):
                task = listening_task(ledger.pods.get(instance), endpoint)
                task_ids[instance] = task.id if task else None
        return with_changed_tasks(election, task_ids, now, deployed=self._was_deployed)


def _status_of(election: Election, previous: RoleStatus | None, now: float) -> RoleStatus:
    """Return the status of an endpoint.

    The status has three groups of instances: the silent ones, the starting ones, and the silent
    ones that have answered before. `previous` is the status of the last step. To save time, its
    groups are updated only for the instances that have changed since (`election.changed`). Without
    a previous status, all running instances are checked.
    """
    to_check = election.changed if previous else frozenset(election.running)
    previous = previous or RoleStatus(None, since=now)

    silent = previous.silent  # by instance, since when it has not answered
    toggled = {name for name in to_check if _is_silent(election, name) != (name in silent)}
    if toggled:
        still_silent = {name: since for name, since in silent.items() if name not in toggled}
        newly_silent = {name: now for name in sorted(toggled) if name not in silent}
        silent = still_silent | newly_silent
    starting = _updated_set(previous.starting, to_check, lambda name: _is_starting(election, name))
    stopped_answering = _updated_set(
        previous.stopped_answering,
        to_check,
        lambda name: name in silent and name in election.histories,
    )

    # `since` starts again when the leader changes, and when a period with withheld claims begins or
    # ends. Within such a period it stays the same.
    withheld = election.withheld
    if previous.withheld:
        is_same_state = bool(withheld)
    else:
        is_same_state = not withheld and election.leader == previous.leader
    # Before the first leader, `since` also keeps moving while instances start. So the time of their
    # start does not count as time without a leader.
    still_starts = election.elected is None and not withheld and bool(previous.starting)
    since = previous.since if is_same_state and not still_starts else now
    return RoleStatus(
        election.leader, withheld, election.elected, since, silent, starting, stopped_answering
    )


def _updated_set(
    members: frozenset[str], to_check: Iterable[str], belongs: Callable[[str], bool]
) -> frozenset[str]:
    """Return the set after each name in `to_check` was added or removed, as `belongs` says.

    Without a change, the result is the same object, so that a large set is not copied.
    """
    toggled = {name for name in to_check if belongs(name) != (name in members)}
    return members ^ toggled if toggled else members


def _is_silent(election: Election, instance: str) -> bool:
    """Return whether the instance runs, but has never answered or has stopped answering."""
    if instance not in election.running:
        return False
    return instance not in election.histories or election.histories[instance].silent


def _is_starting(election: Election, instance: str) -> bool:
    """Return whether the instance has answered no while it was not ready."""
    history = election.histories.get(instance)
    if history is None or history.leads or history.silent:
        return False
    return history.ready is False
