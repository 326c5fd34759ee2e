"""Builds the launches of the two tasks that copy the volumes of a move.

An end in an executor of its own has the cpus and memory of the reservation. What it needs beyond
that it borrows from the agent's free resources, without a reservation.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

from holdfast.agent.ceph.rules.claim import RECEIVES
from holdfast.core.launch import secrets
from holdfast.core.launch.containers import MESOS, task_container
from holdfast.core.launch.encryption import as_mounted, volume_keys
from holdfast.core.launch.executor_release import pull_of
from holdfast.core.launch.task_info import NANOSECONDS, LaunchSettings, bare_executor_info
from holdfast.core.moves import conversion
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.difference import Json, Placement
from holdfast.core.placement.owner import ExecutorShare
from holdfast.core.placement.pool import AgentPool, Free
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import (
    MOVE_LABEL,
    RECEIVER,
    SENDER,
    TRANSFER_PREFIX,
    Move,
    TransferTask,
)
from holdfast.core.records.packed_executor import unpacked
from holdfast.core.records.pods import Pod, Reservation
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.replicated.attachments import mounts_of
from holdfast.core.shortage import PodSecrets
from holdfast.mesos import operations
from holdfast.mesos.scalars import scalar_text
from holdfast.service.instance_names import executor_id, task_id
from holdfast.service.model import ANY_ROLE
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.pull import ENV_LOGIN
from holdfast_executor.contract.stamp import JOB, SERVER, StampCheck
from holdfast_executor.contract.transfer import Transfer

OUTPUT = "move"
"""The ends write to `move.stdout` and `move.stderr` in their sandboxes."""

MIN_MEMORY_MB = 96.0
WANTED = {"cpus": 1.0, "mem": 2048.0}
"""An end needs that much memory. It borrows up to this, but at most half of what is free."""

KILL_GRACE_SECONDS = 2


@dataclass(frozen=True, slots=True)
class Extra:
    """The `resources` that an end borrows, with the `port` of a receiver, and the `stamps` that it
    checks."""

    resources: tuple[Json, ...]
    port: int = 0
    stamps: StampCheck | None = None


class TransferLaunches:
    """Makes the TaskInfo of receivers and senders."""

    def __init__(self, ledger: Ledger, settings: LaunchSettings, new_id: Callable[[], str]) -> None:
        self._ledger, self._settings, self._new_id = ledger, settings, new_id

    def task_id(self, pod: Pod, end: str) -> str:
        """Return a new id. It does not begin like those of the instance's own tasks."""
        return task_id(
            self._ledger.service.name, f"{TRANSFER_PREFIX}{pod.name}", end, self._new_id()
        )

    def extra(
        self, pool: AgentPool, held: Reservation, port: bool, beside: bool = False
    ) -> Extra | Refusal:
        """Take from the pool what an end lacks, which runs on `held` or `beside` its tasks."""
        return borrowed(pool, held, self._settings.executor, port, beside)

    def receiver(self, move: Move, pod: Pod, found: Placement, extra: Extra, store: str) -> Json:
        """Return the receiver, in an executor that holds the target volumes."""
        assert move.session is not None
        holding = found.holding
        volumes = as_mounted(holding.volumes, found.reservation, None)
        own = self._alone(pod, [holding.cpus, holding.mem], volumes, move.failures)
        self._mount(own[0], conversion.images_of(self._ledger, move), found.reservation, RECEIVES)
        return self._pulling(self._task(move, pod, move.session.receiver, *own, extra), pod, store)

    def _pulling(self, receiver: Json, pod: Pod, store: str) -> Json:
        """Let the receiver first pull the image into the agent's `store`. So the instance does not
        stop for a target on which it cannot start, and the download is no part of its pause."""
        spec = self._ledger.spec_of(pod)
        pull = next(filter(None, (pull_of(spec, task, store) for task in spec.tasks)), None)
        if pull is None:
            return receiver
        logins = tuple(each for each in spec.secrets if each.env_key == ENV_LOGIN)
        spec, executor = replace(spec, secrets=logins), receiver["executor"]
        if (space := self._settings.secret_space) is not None:
            executor = secrets.with_references(executor, spec, space)
        launch = TaskLaunch.decode(receiver["data"])._replace(
            container=task_container(self._ledger.service.name, spec, pod.index, spec.tasks[0]),
            pull=pull._replace(own_network=False),
            secrets=PodSecrets.of(spec).handed() if space is None else (),
        )
        return {**receiver, "executor": executor, "data": launch.encode()}

    def sender(self, move: Move, pod: Pod, pool: AgentPool, extra: Extra) -> Json:
        """Return the sender: in the instance's executor, or in one of its own if that is down."""
        held = pod.reservation
        assert held is not None
        assert move.session is not None
        assert move.session.sender is not None
        if pod.has_live_tasks:
            return self._task(move, pod, move.session.sender, unpacked(pod.executor), [], extra)
        offered = [r for id_ in sorted(held.resource_ids) for r in pool.reserved.get(id_, ())]
        scalars = [r.raw for r in offered if r.name in WANTED]
        volumes = [r.raw for r in offered if r.persistence_id is not None]
        volumes = as_mounted(volumes, held, self._ledger.spec_of(pod))
        own = self._alone(pod, scalars, volumes, move.failures)
        self._mount(own[0], [self._ledger.replicas.volumes[id_] for id_ in pod.replicated], held)
        return self._task(move, pod, move.session.sender, *own, extra)

    def _mount(
        self, executor: Json, volumes: list[ReplicatedVolume], place: Reservation, prefix: str = ""
    ) -> None:
        """Give an executor of its own the replicated volumes, if there are any."""
        if volumes:
            launch, ids = prefix + executor["executor_id"]["value"], [each.id for each in volumes]
            mounts = mounts_of(self._ledger, volumes[0].pod, volumes, place, launch, busy=ids)
            executor["container"] = {"type": MESOS, "volumes": mounts}

    def _alone(
        self, pod: Pod, scalars: Iterable[Json], volumes: Iterable[Json], failures: int
    ) -> tuple[Json, list[Json]]:
        """Return an executor with the volumes and its share of `scalars`, and the rest of those."""
        ledger, share = self._ledger, self._settings.executor
        needs = {"cpus": share.cpus, "mem": share.memory_mb}
        of_executor, rest = [], []
        for resource in filter(None, scalars):
            amount = resource["scalar"]["value"]
            taken = min(amount, needs[resource["name"]])
            needs[resource["name"]] = round(needs[resource["name"]] - taken, 3)
            of_executor += [operations.portion(resource, taken)] if taken else []
            rest += [operations.portion(resource, amount - taken)] if amount > taken else []
        name = f"{TRANSFER_PREFIX}{pod.name}"
        info = bare_executor_info(
            ledger.service,
            name,
            executor_id(ledger.service.name, name, self._new_id()),
            ledger.framework.current or "",
            [*of_executor, *volumes],
            self._settings,
            grace=KILL_GRACE_SECONDS,
            cached=not failures,
            agent_fetches_runtimes=bool(failures),
        )
        return info, rest

    def _task(
        self,
        move: Move,
        pod: Pod,
        task: TransferTask,
        executor: Json,
        reserved: list[Json],
        extra: Extra,
    ) -> Json:
        assert move.session is not None
        assert move.target is not None
        sends = task is move.session.sender
        paths = conversion.paths_of(self._ledger, move)
        resources = [*reserved, *extra.resources]
        transfer = Transfer(
            session=move.session.id,
            sends=sends,
            host=move.target.ip,
            port=move.session.port,
            volumes=paths,
            limit=move.limit,
            fresh=not sends and (not move.sent or move.pod in self._ledger.observed.doubted),
            memory_mb=int(sum(r["scalar"]["value"] for r in resources if r["name"] == "mem")),
        )
        labels = {"service": self._ledger.service.name, MOVE_LABEL: pod.name}
        assert pod.reservation is not None
        held = pod.reservation if sends else move.target
        spec = self._ledger.spec_of(pod) if sends else None
        keys = volume_keys(held, spec, self._ledger.replicas, executor)
        launch = TaskLaunch(
            command="",
            environment={},
            output=OUTPUT,
            reports=True,
            transfer=transfer,
            encryption=keys,
            stamps=extra.stamps and extra.stamps._replace(kind=SERVER if sends else JOB),
        )
        return {
            "name": f"{TRANSFER_PREFIX}{pod.name}-{SENDER if sends else RECEIVER}",
            "task_id": {"value": task.id},
            "agent_id": {"value": task.agent_id},
            "resources": resources,
            "executor": executor,
            "kill_policy": {"grace_period": {"nanoseconds": KILL_GRACE_SECONDS * NANOSECONDS}},
            "labels": operations.as_labels(labels),
            "data": launch.encode(),
        }


def borrowed(
    pool: AgentPool, held: Reservation, share: ExecutorShare, port: bool, beside: bool = False
) -> Extra | Refusal:
    """Do as `TransferLaunches.extra`, for executors that take that `share`."""
    own = {"cpus": held.cpus - share.cpus, "mem": held.memory_mb - share.memory_mb}
    if beside:
        own = dict.fromkeys(own, 0.0)
    refusal = None
    for role in dict.fromkeys((held.pre_reserved_role, ANY_ROLE)):
        free = pool.free(role)
        found = _borrow(free, own, port)
        if isinstance(found, Extra):
            pool.leave(free)
            return found
        refusal = refusal or found
    assert refusal is not None
    if not beside:
        return refusal
    remedy = f"`holdfast maintenance start {held.hostname}` stops it, and it is copied then"
    return Refusal(refusal.rule, f"{refusal.detail} beside the instance. {remedy}")


def _borrow(free: Free, own: dict[str, float], port: bool) -> Extra | Refusal:
    """Take from `free` what an end needs and can use in addition to its `own`."""
    needs = MIN_MEMORY_MB - own["mem"]
    if needs > free.amounts["mem"]:
        offers = scalar_text(free.amounts["mem"])
        return Refusal("mem", f"the copy needs {scalar_text(needs)} MB, the agent offers {offers}")
    if port and not free.ports:
        return Refusal("ports", "the copy needs a free port")
    number = max(end for _, end in free.ports) if port else 0
    amounts = {name: min(most - own[name], free.amounts[name] / 2) for name, most in WANTED.items()}
    amounts = {"cpus": int(amounts["cpus"] * 100) / 100, "mem": max(needs, int(amounts["mem"]))}
    amounts = {name: amount for name, amount in amounts.items() if amount > 0}
    free.take(amounts, [number] if port else ())
    resources = [operations.scalar(name, amount) for name, amount in amounts.items()]
    resources += [operations.ports([number])] if port else []
    if free.role != ANY_ROLE:
        static = {"reservations": [{"type": "STATIC", "role": free.role}]}
        resources = [each | static for each in resources]
    return Extra(tuple(resources), number)
