"""Uninstalls a service: kills its tasks, destroys its volumes, and releases its reservations.

An operator's command starts the uninstall, or SDK_UNINSTALL in the scheduler's environment. It
cannot be undone. The core then calls `Uninstall.step` in each step.

This module only changes records in the *ledger*, the service's records in memory. It turns each pod
instance into a *retired* reservation, one that no instance uses any more, and stores the permission
to destroy each volume. The core's usual cleanup then kills the tasks, and sends DESTROY and
UNRESERVE when the agent offers the resources. *Quarantined* resources, which no record explains,
are not touched, only reported.

If a host never offers the resources again, an operator can *forget* the host: its records are
dropped, and its data stays on the machine. When no reservation is left, the record of the uninstall
is marked as `deregistering`, and `framework/` removes the service. `uninstall_plan.py` shows the
progress as a plan, and uses the messages at the end of this module.

Two kinds of volumes are not on an agent's disk. *Replicated* volumes are images in Ceph, and are
destroyed, too. *External* volumes belong to a Docker or CSI driver. Their reservation is kept while
a task may still write to them, because a second writer could destroy their data.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.core.effects import Effect, Log, Reconcile
from holdfast.core.errors import Conflict, Invalid
from holdfast.core.operator_commands import PlanCommand
from holdfast.core.placement.evaluate import missing_parts
from holdfast.core.placement.owner import role_for
from holdfast.core.placement.pool import PoolKey, group_into_pools
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.external_writers import (
    PossibleWriter,
    awaits_unmount,
    may_write,
    unfenced_volumes,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import DestroyIntent, Pod, Retired
from holdfast.core.records.stored_service import InstanceRecords
from holdfast.core.records.task_records import MountState
from holdfast.core.records.uninstall import (
    ForgottenReservation,
    HeldReservation,
    Uninstalling,
    UntouchedResource,
)
from holdfast.core.replicated import uninstall as replicated
from holdfast.core.volumes.quarantined import Quarantined
from holdfast.mesos.messages import Offer, TaskState, TaskStatus

UNRESERVE_PHASE_PREFIX = "unreserve-resources-"
"""The name of a host's phase in the uninstall's plan is this prefix and the hostname."""

DEREGISTER_PHASE = "deregister-service"
"""The name of the last phase in the uninstall's plan."""

QUARANTINE_SCAN_SECONDS = 15.0
"""How long the uninstall waits at least for offers that show quarantined resources. The wait
begins with the uninstall, because offers may have been suppressed, and with each subscription."""

SILENT_SECONDS = 30.0
"""A host counts as silent after this long without an offer or a status update from it."""

ASSUME_RELEASED_SECONDS = 180.0
"""A completely released reservation counts as gone after this long, even if no later offer confirms
that: other frameworks may have taken the freed resources. The time is longer than Mesos needs to
notice a dead agent (75 s)."""

GONE_POLL_SECONDS = 30.0
"""How often the master is asked whether an operator has marked a silent agent as gone."""

_NEVER = -1e9
"""A time that is long before any other."""


class Uninstall:
    """The component that carries out the uninstall of one service, once it has begun."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self.started_at: float | None = None
        """When this core first worked on the uninstall. None before that."""
        self.last_contact: dict[str, float] = {}
        """When the last offer or status update came from each host, by hostname."""
        self._released_at: dict[str, float] = {}
        """When each retired reservation was last offered completely, by the id of its record. The
        cleanup answers such an offer with UNRESERVE, so this is also the time of its release."""
        self._gone_agent_ids: set[str] = set()
        """The agents that an operator has marked as gone in Mesos."""
        self._polled_gone_at = _NEVER
        """When the master was last asked about the silent agents."""
        self._subscribed_at: float | None = None
        """When the current subscription began. None without a subscription."""

    @property
    def begun(self) -> bool:
        """Whether the service is being uninstalled, or has been."""
        return self._ledger.uninstalling is not None

    @property
    def done(self) -> bool:
        """Whether the uninstall is complete. Nothing is stored any more then."""
        record = self._ledger.uninstalling
        return record is not None and record.done

    # -- events ---------------------------------------------------------------------------------

    def on_subscribed(self, now: float) -> None:
        """Start anew: the calls of the previous subscription may not have reached the master."""
        self._subscribed_at = now
        self._released_at.clear()
        self._polled_gone_at = _NEVER

    def on_disconnected(self) -> None:
        self._subscribed_at = None

    def on_agent_failed(self, agent_id: str) -> None:
        """Stop counting the agent's reservations as released: the operations may be lost."""
        for retired_id, retired in self._ledger.retired.items():
            if retired.reservation.agent_id == agent_id:
                self._released_at.pop(retired_id, None)

    def on_status_update(self, status: TaskStatus, now: float) -> None:
        """Record that the task's agent is marked as gone, or that its host is alive."""
        if status.state is TaskState.GONE_BY_OPERATOR and status.agent_id is not None:
            self._gone_agent_ids.add(status.agent_id)
        # The owner of a task is the id of the record that has the task, or None.
        retired = self._ledger.retired.get(self._ledger.owner_of(status.task_id) or "")
        # An update without a uuid comes from the master, and proves nothing about the host.
        if status.uuid and retired is not None:
            self.last_contact[retired.reservation.hostname] = now

    def on_offers(self, offers: Iterable[Offer], now: float) -> None:
        """Record which hosts are alive, and which reservations this step releases completely.

        This sends nothing. It predicts what the cleanup does with the same offers.
        """
        ledger = self._ledger
        # A *pool* has the resources that one agent offers to one role.
        pool_by_key = group_into_pools(offers)
        for pool in pool_by_key.values():
            self.last_contact[pool.hostname] = now
        for retired in ledger.retired.values():
            reservation = retired.reservation
            role = role_for(ledger.service, reservation.pre_reserved_role)
            agent_pool = pool_by_key.get(PoolKey(reservation.agent_id, role))
            if agent_pool is None or not reservation.resource_ids & agent_pool.reserved.keys():
                continue  # these offers have no part of the reservation
            # Some part is still reserved, so an earlier release has not taken effect.
            self._released_at.pop(retired.id, None)
            # `former_record` is the instance's record from the moment when it was retired.
            if awaits_unmount(ledger, retired.former_record):
                continue  # the cleanup keeps it until the external volumes are unmounted
            # If all parts are offered, nothing uses the reservation, and the cleanup releases it.
            if not missing_parts(reservation, agent_pool.offered_parts(reservation)):
                self._released_at[retired.id] = now

    # -- offers that the uninstall needs --------------------------------------------------------

    def awaited_agent_ids(self) -> set[str]:
        """Return the agents that still have reservations. Their offers are needed again soon."""
        return {retired.reservation.agent_id for retired in self._ledger.retired.values()}

    def offer_needs(self) -> set[str]:
        """Return a text for each reason to want offers. The core revives for each new text."""
        record = self._ledger.uninstalling
        if record is None or record.deregistering:
            return set()
        hosts = {retired.reservation.hostname for retired in self._ledger.retired.values()}
        return {
            "a look at what no record explains",
            *(f"{UNRESERVE_PHASE_PREFIX}{host}" for host in hosts),
        }

    # -- progress -------------------------------------------------------------------------------

    def step(self, quarantined: Mapping[str, Quarantined], now: float) -> Iterator[Effect]:
        """Advance the uninstall as far as possible. Each part is safe to repeat after a crash.

        1. Retire all instances, and allow the destruction of all volumes.
        2. Drop the records of the reservations that are released, or whose agent is gone.
        3. Once nothing is left, watch the offers a little longer, to report quarantined resources.
        4. Begin to deregister.
        """
        ledger = self._ledger
        record = ledger.uninstalling
        if record is None or record.deregistering:
            return
        if self.started_at is None:
            self.started_at = now
            yield Log(f"uninstalling {ledger.service.name}: this cannot be undone")
        self._retire_all_instances(now)
        self._allow_destruction_of_all_volumes(now)
        yield from self._drop_released_reservations(now)
        yield from self._forget_gone_agents(now)
        # Wait for reservations, for copies of data between agents (moves), and for volumes in Ceph.
        if ledger.retired or ledger.moves or replicated.remaining_volumes(ledger):
            return

        # A service that has never subscribed cannot have any resources in Mesos.
        if ledger.framework_id is None:
            yield self._begin_deregistering(())
        elif self._subscribed_at is not None:
            offers_watched_since = max(self._subscribed_at, self.started_at)
            if now - offers_watched_since >= QUARANTINE_SCAN_SECONDS:
                yield self._begin_deregistering(quarantined.values())

    def finish(self) -> Iterator[Effect]:
        """Mark the uninstall as done, just before its records are deleted. Warn of leftovers."""
        self._subscribed_at = None
        record = self._ledger.uninstalling
        if record is None or record.done:
            return
        self._ledger.prepare_for_wipe(replace(record, deregistering=True, done=True))
        # `left` has the quarantined resources, which the uninstall has not touched.
        if record.forgotten or record.left:
            yield Log(
                f"some machines may still have data of the service: {describe_leftovers(record)}",
                warning=True,
            )

    def _retire_all_instances(self, now: float) -> None:
        """Replace the record of each instance by that of a retired reservation."""
        ledger = self._ledger
        for pod in list(ledger.pods.values()):
            if pod.reservation is not None:
                # Reuse the reservation's id, so that a repetition after a crash adds no record.
                retired_id = pod.reservation.resource_id
                cause = Cause(CauseCode.UNINSTALLED, "uninstalled")
                ledger.put_retired(Retired(retired_id, pod, cause, now))
            ledger.drop_pod(pod.name)

    def _allow_destruction_of_all_volumes(self, now: float) -> None:
        """Store the permission to destroy each volume, on agents and in Ceph.

        Also store a `HeldReservation` with the tasks and resources of each reservation. The plan
        has a step for each of these, and must still list the steps after the reservation is gone.
        """
        ledger = self._ledger
        replicated.destroy_all(ledger)
        for retired in ledger.retired.values():
            reservation = retired.reservation
            if retired.id not in ledger.held_reservations:
                disk_ids = (volume.resource_id for volume in reservation.volumes)
                resource_ids = (reservation.resource_id, *disk_ids)
                task_ids = tuple(task.id for task in retired.tasks if not task.dead)
                ledger.put_held_reservation(
                    HeldReservation(
                        retired.id, retired.pod, reservation.hostname, task_ids, resource_ids
                    )
                )
            for volume in reservation.volumes:
                if volume.id not in ledger.destroy_intents:
                    ledger.put_intent(DestroyIntent(volume.id, now))

    def _drop_released_reservations(self, now: float) -> Iterator[Effect]:
        """Drop the reservations that were released long ago, and were not offered again."""
        for retired in list(self._ledger.retired.values()):
            released_at = self._released_at.get(retired.id)
            if released_at is None or now - released_at <= ASSUME_RELEASED_SECONDS:
                continue
            all_tasks_are_dead = all(task.dead for task in retired.tasks)
            # The container of a dead task may still have an external volume mounted, and write.
            if all_tasks_are_dead and not may_write(self._ledger, retired.former_record):
                self._drop_records(retired)
                host = retired.reservation.hostname
                yield Log(f"released what {retired.pod} had reserved on {host}")

    def _forget_gone_agents(self, now: float) -> Iterator[Effect]:
        """Forget the reservations on agents that are marked as gone: these never come back."""
        all_retired = list(self._ledger.retired.values())
        on_gone_agents = [
            retired
            for retired in all_retired
            if retired.reservation.agent_id in self._gone_agent_ids
        ]
        if on_gone_agents:
            hosts = ", ".join(sorted({retired.reservation.hostname for retired in on_gone_agents}))
            self._forget_reservations(on_gone_agents, now)
            yield Log(f"{hosts} is marked gone, with what the service had reserved there")
        yield from self._poll_silent_agents(all_retired, now)

    def _poll_silent_agents(self, all_retired: Iterable[Retired], now: float) -> Iterator[Effect]:
        """Ask the master whether the silent agents are marked as gone.

        The master reports that by itself only for tasks that were running there. But it answers
        GONE_BY_OPERATOR for any task id on such an agent, so a made-up task is reconciled.
        """
        if self._subscribed_at is None or now - self._polled_gone_at < GONE_POLL_SECONDS:
            return
        silent_agent_ids = {
            retired.reservation.agent_id
            for retired in all_retired
            if now - self.last_contact.get(retired.reservation.hostname, _NEVER) >= SILENT_SECONDS
        }
        agent_ids = sorted(silent_agent_ids - self._gone_agent_ids)
        if agent_ids:
            self._polled_gone_at = now
            prefix = self._ledger.task_prefix
            yield Reconcile(
                tuple((f"{prefix}none__{agent_id}", agent_id) for agent_id in agent_ids)
            )

    def _begin_deregistering(self, quarantined: Iterable[Quarantined]) -> Log:
        """Store that nothing is left to release. Return the log line about what stays."""
        record = self._ledger.uninstalling
        assert record is not None
        on_agents = [
            UntouchedResource(
                resource.id, resource.kind, resource.size, resource.hostname, resource.owner
            )
            for resource in quarantined
        ]
        in_ceph = replicated.untouched_images(self._ledger)
        record = replace(record, deregistering=True, left=(*on_agents, *in_ceph))
        self._ledger.put_uninstalling(record)
        return Log(describe_leftovers(record))

    def _drop_records(self, retired: Retired) -> None:
        """Drop the reservation's record, and the permissions to destroy its volumes."""
        self._ledger.drop_retired(retired.id)
        for volume in retired.reservation.volumes:
            if volume.id in self._ledger.destroy_intents:
                self._ledger.drop_intent(volume.id)

    # -- commands -------------------------------------------------------------------------------

    def begin(self, confirmed_name: str, now: float) -> str:
        """Begin the uninstall, and return the reply. The operator must name the service.

        Raises CommandRefused.
        """
        name = self._ledger.service.name
        if confirmed_name != name:
            raise Invalid(
                f"this is the service {name!r}, not {confirmed_name!r}; nothing was changed"
            )
        if self.begun:
            raise Conflict(
                f"{name} is already being uninstalled; its plan deploy shows the progress"
            )
        self._ledger.put_uninstalling(Uninstalling(now))
        return (
            f"{name} is being uninstalled, which cannot be undone. Its plan deploy shows the"
            " progress"
        )

    def force_complete(self, command: PlanCommand, now: float) -> str:
        """Carry out `plan force-complete`: forget one host, or all volumes in Ceph.

        The command names the phase of the uninstall's plan. Return the reply, or raise Conflict.
        """
        phase = command.phase or ""
        names_only_a_phase = command.target == DEPLOY and command.step is None
        if names_only_a_phase and phase == replicated.DESTROY_PHASE:
            return replicated.forget_all(self._ledger, now)
        if not names_only_a_phase or not phase.startswith(UNRESERVE_PHASE_PREFIX):
            raise Conflict(
                "while uninstalling, you can only forget a whole host: name the plan deploy and a"
                f" phase {UNRESERVE_PHASE_PREFIX}HOST, without a step. Nothing was changed",
            )
        host = phase.removeprefix(UNRESERVE_PHASE_PREFIX)
        if not retired_on_host(self._ledger, host):
            raise Conflict(
                f"the service has nothing reserved on {host} any more; nothing was changed"
            )
        return self._forget_host(host, now)

    def forget_all_hosts(self, now: float) -> list[str]:
        """Forget all remaining hosts and volumes in Ceph. Return messages about what stays there.

        A host that may still write to an external volume is not forgotten. Only an operator can
        make sure that its task has stopped.
        """
        ledger = self._ledger
        hosts = {retired.reservation.hostname for retired in ledger.retired.values()}
        for retired in ledger.retired.values():
            if may_write(ledger, retired.former_record):
                hosts.discard(retired.reservation.hostname)
        messages = [self._forget_host(host, now) for host in sorted(hosts)]
        if replicated.remaining_volumes(ledger):
            messages.append(replicated.forget_all(ledger, now))
        return messages

    def _forget_host(self, host: str, now: float) -> str:
        """Forget all reservations on the host, and return a message about what stays there."""
        on_host = retired_on_host(self._ledger, host)
        writers = describe_writers_on_host(self._ledger, host)
        self._forget_reservations(on_host, now)
        instances = ", ".join(sorted({retired.pod for retired in on_host}))
        text = (
            f"{host} was forgotten, with what {instances} had reserved there. If the machine comes"
            " back, its reservations and volumes are still on it, with the data; nothing uses or"
            " destroys them"
        )
        if writers:
            text += (
                f". Warning: {writers}, and nothing keeps another service from that volume any"
                f" more. Make sure that {host} is off, or cut off from the storage"
            )
        return text

    def _forget_reservations(self, reservations: Sequence[Retired], now: float) -> None:
        """Drop the records of the reservations, and list them for the uninstall's final report."""
        record = self._ledger.uninstalling
        assert record is not None
        forgotten = list(record.forgotten)
        for retired in reservations:
            volume_ids = tuple(volume.id for volume in retired.reservation.volumes)
            forgotten.append(
                ForgottenReservation(retired.pod, retired.reservation.hostname, volume_ids, now)
            )
        self._ledger.put_uninstalling(replace(record, forgotten=tuple(forgotten)))
        for retired in reservations:
            self._drop_records(retired)


def retired_on_host(ledger: Ledger, host: str) -> list[Retired]:
    """Return the retired reservations on the host."""
    return [retired for retired in ledger.retired.values() if retired.reservation.hostname == host]


# -- messages -----------------------------------------------------------------------------------
# An external volume (Docker or CSI) is *unfenced* if its storage does not shut out an old writer.
# Mounting such a volume on a second host could destroy its data.


def describe_writers_on_host(ledger: Ledger, host: str) -> str:
    """Return which instances on the host may still write to unfenced volumes; "" if none may."""
    descriptions = set()
    for retired in retired_on_host(ledger, host):
        for task in retired.tasks:
            for volume in unfenced_volumes(ledger, retired.former_record, task):
                descriptions.add(f"{retired.pod} may still write to the external volume {volume}")
    return ", ".join(sorted(descriptions))


def why_still_mounted(records: InstanceRecords, pod: Pod) -> str | None:
    """Return why an unfenced volume may still be mounted, although the instance has ended.

    Return None unless all its tasks are dead, and the unmount has failed or is overdue.
    """
    tasks = [task for task in pod.tasks if unfenced_volumes(records, pod, task)]
    mount_states = {task.mount_state for task in tasks}
    if MountState.FAILED in mount_states:
        mount_state = MountState.FAILED
    elif MountState.OVERDUE in mount_states:
        mount_state = MountState.OVERDUE
    else:
        return None
    if pod.reservation is None or not all(task.dead for task in pod.tasks):
        return None
    volumes: set[str] = set()
    for task in tasks:
        volumes |= unfenced_volumes(records, pod, task)
    # `PossibleWriter` has the wording for tasks that may still write to external volumes.
    writer = PossibleWriter(
        pod.name,
        pod.reservation.hostname,
        tuple(sorted(volumes)),
        tuple(task.id for task in tasks),
        unreachable=True,
        since=max(task.since for task in tasks),
        mount=mount_state,
    )
    return writer.describe("")  # with "", the sentence names the instance instead of saying "it"


def unmount_advice(host: str, command: str) -> str:
    """Return the advice to make sure that no volume is mounted on the host before `command`."""
    return (
        f"Make sure that no such volume is mounted on {host} (unmount it, or turn the machine off)."
        f" Only then type {command}"
    )


def forget_host_command(host: str) -> str:
    """Return the command line with which an operator makes an uninstall forget the host."""
    return f"`holdfast plan force-complete {DEPLOY} {UNRESERVE_PHASE_PREFIX}{host}`"


def describe_leftovers(record: Uninstalling) -> str:
    """Return a message that lists what the uninstall leaves on machines and in Ceph."""
    items = []
    for forgotten in record.forgotten:
        place = forgotten.hostname  # for a volume in Ceph, this names its storage class
        if place.startswith(replicated.STORAGE_PREFIX):
            items.append(f"forgotten in {place}: volume {forgotten.volumes[0]} of {forgotten.pod}")
        else:
            volumes = f" with {', '.join(forgotten.volumes)}" if forgotten.volumes else ""
            items.append(f"forgotten on {place}: the reservation of {forgotten.pod}{volumes}")
    for resource in record.left:  # the quarantined resources
        reason = f"it belongs to {resource.owner}" if resource.owner else "no record explains it"
        items.append(
            f"left on {resource.hostname}, because {reason}: {resource.kind} {resource.id}"
        )
    return "; ".join(items) or "nothing of the service is left on any known agent"
