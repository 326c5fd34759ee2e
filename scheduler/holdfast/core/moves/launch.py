"""Builds the TaskInfos of the two transfer tasks, which copy the volumes of a moving instance.

The *receiver* runs on the move's target reservation, and listens on a port. The *sender* runs on
the source, and connects to that port. `MoveOffers` calls this module when it has a suitable offer.

The receiver has an executor of its own. So has the sender if the instance is down. Such a task uses
the CPUs and the memory of the reservation, which nothing else uses meanwhile. The sender of a
running instance joins the instance's executor instead, and gets nothing from the reservation.
Whatever a transfer task lacks, it *borrows* from the agent's free resources without reserving them.

A *session* is one try to copy, with one receiver and one sender. A *conversion* is a move that
copies from or into replicated volumes (images in Ceph), which the executor must then mount.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

from holdfast.agent.ceph.rules.claim import RECEIVES
from holdfast.core.launch import secrets
from holdfast.core.launch.containers import MESOS, task_container
from holdfast.core.launch.encryption import as_mounted, volume_keys
from holdfast.core.launch.executor_info import bare_executor_info
from holdfast.core.launch.executor_release import pull_of
from holdfast.core.launch.inputs import NANOSECONDS, LaunchSettings
from holdfast.core.moves import conversion
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.difference import Json, Placement
from holdfast.core.placement.owner import ExecutorShare
from holdfast.core.placement.pool import AgentPool, FreeResources
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import (
    MOVE_LABEL,
    RECEIVER,
    SENDER,
    TRANSFER_PREFIX,
    Move,
    TransferTask,
)
from holdfast.core.records.packed_executor import unpack_executor
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.records.reservations import Reservation
from holdfast.core.replicated.attachments import prepare_volume_mounts
from holdfast.core.shortage import PodSecrets
from holdfast.mesos import operations
from holdfast.mesos.scalars import scalar_text
from holdfast.service.instance_names import executor_id, task_id
from holdfast.service.model import ANY_ROLE
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.pull import ENV_LOGIN
from holdfast_executor.contract.stamp import JOB, SERVER, StampCheck
from holdfast_executor.contract.transfer import Transfer

OUTPUT_NAME = "move"
"""Transfer tasks write to `move.stdout` and `move.stderr` in their sandboxes."""

MIN_MEMORY_MB = 96.0
"""A transfer task cannot run with less memory."""

USEFUL_AMOUNTS = {"cpus": 1.0, "mem": 2048.0}
"""A transfer task borrows until it has these amounts, but at most half of the free resources."""

KILL_GRACE_SECONDS = 2
"""The time that a transfer task and its executor get to end after a kill."""


@dataclass(frozen=True, slots=True)
class TransferExtras:
    """The inputs of a transfer task that do not come from its reservation."""

    resources: tuple[Json, ...]
    """The borrowed Mesos resources."""
    port: int = 0
    """The borrowed port on which a receiver listens. It is 0 for a sender."""
    stamps: StampCheck | None = None
    """The stamps that the executor checks, if any. A stamp is an id and a counter in a volume, by
    which the executor notices a wrong or older directory."""


class TransferLaunches:
    """Makes the TaskInfos of receivers and senders. `pod` is the record of the moving instance."""

    def __init__(self, ledger: Ledger, settings: LaunchSettings, new_id: Callable[[], str]) -> None:
        self._ledger = ledger
        """The service's records in memory."""
        self._settings = settings
        self._new_id = new_id

    def new_task_id(self, pod: Pod, side: str) -> str:
        """Return a new task id for the `side` SENDER or RECEIVER.

        The id has a prefix, so that it does not begin like the ids of the instance's own tasks.
        """
        return task_id(
            self._ledger.service.name, f"{TRANSFER_PREFIX}{pod.name}", side, self._new_id()
        )

    def borrow(
        self, pool: AgentPool, reservation: Reservation, needs_port: bool, beside: bool = False
    ) -> TransferExtras | Refusal:
        """Call `borrow_resources` with the executor's share of this scheduler."""
        return borrow_resources(pool, reservation, self._settings.executor, needs_port, beside)

    def receiver_info(
        self, move: Move, pod: Pod, placement: Placement, extras: TransferExtras, image_store: str
    ) -> Json:
        """Return the receiver's TaskInfo, with a new executor that has the target's volumes.

        `image_store` is the agent's directory for container images, or "" if that is unknown.
        """
        assert move.session is not None
        reserved = placement.resources
        # `as_mounted` gives an encrypted MOUNT disk the path at which the executor expects it.
        volumes = as_mounted(reserved.volumes, placement.reservation, None)
        executor, task_resources = self._new_executor(
            pod, [reserved.cpus, reserved.mem], volumes, move.failures
        )
        # The replicated volumes that a conversion copies into. Other moves have none.
        images = conversion.target_images(self._ledger, move)
        self._mount_replicated(executor, images, placement.reservation, RECEIVES)
        info = self._task_info(move, pod, move.session.receiver, executor, task_resources, extras)
        return self._with_image_pull(info, pod, image_store)

    def _with_image_pull(self, receiver: Json, pod: Pod, image_store: str) -> Json:
        """Return the receiver's TaskInfo, changed to pull the pod's container image first.

        Thus the instance is not stopped for a target on which it cannot start, and the download
        does not add to its downtime. Without an image to pull, the TaskInfo stays as it is.
        """
        spec = self._ledger.spec_of(pod)
        # Take the first task that has an image to pull.
        for task in spec.tasks:
            pull = pull_of(spec, task, image_store)
            if pull:
                break
        else:
            return receiver
        # Of all secrets of the pod, the receiver only gets the login for the registry.
        logins = tuple(secret for secret in spec.secrets if secret.env_key == ENV_LOGIN)
        spec = replace(spec, secrets=logins)
        executor = receiver["executor"]
        secret_space = self._settings.secret_space  # set if Mesos resolves the secrets
        if secret_space is not None:
            executor = secrets.with_references(executor, spec, secret_space)
        # Add the pull to the executor's instructions. Unless Mesos resolves the login, the executor
        # gets it with these instructions.
        launch = TaskLaunch.decode(receiver["data"])._replace(
            container=task_container(self._ledger.service.name, spec, pod.index, spec.tasks[0]),
            pull=pull._replace(own_network=False),
            secrets=PodSecrets.of_pod(spec).for_executor() if secret_space is None else (),
        )
        return {**receiver, "executor": executor, "data": launch.encode()}

    def sender_info(self, move: Move, pod: Pod, pool: AgentPool, extras: TransferExtras) -> Json:
        """Return the sender's TaskInfo. `pool` has the offered resources of the source's agent.

        The sender joins the instance's executor. If the instance is down, it gets a new executor.
        """
        source = pod.reservation
        assert source is not None
        assert move.session is not None
        sender = move.session.sender
        assert sender is not None
        if pod.has_live_tasks:
            return self._task_info(move, pod, sender, unpack_executor(pod.executor), [], extras)
        # The instance is down, so its reservation is in the offer. The sender uses that.
        offered = [
            resource
            for resource_id in sorted(source.resource_ids)
            for resource in pool.reserved.get(resource_id, ())
        ]
        cpus_and_memory = [resource.raw for resource in offered if resource.name in USEFUL_AMOUNTS]
        volumes = [resource.raw for resource in offered if resource.persistence_id is not None]
        volumes = as_mounted(volumes, source, self._ledger.spec_of(pod))
        executor, task_resources = self._new_executor(pod, cpus_and_memory, volumes, move.failures)
        images = [self._ledger.replicas.volumes[image_id] for image_id in pod.replicated_volume_ids]
        self._mount_replicated(executor, images, source)
        return self._task_info(move, pod, sender, executor, task_resources, extras)

    def _mount_replicated(
        self,
        executor: Json,
        volumes: list[ReplicatedVolume],
        reservation: Reservation,
        claim_prefix: str = "",
    ) -> None:
        """Add the mounts of replicated (Ceph) volumes to a new ExecutorInfo, in place.

        When the agent mounts a volume, it writes the id of the launch into Ceph: the volume's
        *claim*. A receiver's id gets a `claim_prefix`. So even without records it is known that the
        volume has only an unfinished copy.
        """
        if not volumes:
            return
        launch_id = claim_prefix + executor["executor_id"]["value"]
        volume_ids = [volume.id for volume in volumes]
        mounts = prepare_volume_mounts(
            self._ledger, volumes[0].pod, volumes, reservation, launch_id, unmounting_ids=volume_ids
        )
        executor["container"] = {"type": MESOS, "volumes": mounts}

    def _new_executor(
        self, pod: Pod, cpus_and_memory: Iterable[Json], volumes: Iterable[Json], failures: int
    ) -> tuple[Json, list[Json]]:
        """Return an ExecutorInfo for a transfer task, and the resources that remain for the task.

        The executor gets the volumes, and its share of `cpus_and_memory`. `failures` counts the
        failed tries to copy. After a failure, the agent fetches the executor without its cache.
        """
        ledger = self._ledger
        share = self._settings.executor
        executor_lacks = {"cpus": share.cpus, "mem": share.memory_mb}
        executor_resources = []
        task_resources = []
        for resource in cpus_and_memory:
            if not resource:
                continue
            kind = resource["name"]
            amount = resource["scalar"]["value"]
            for_executor = min(amount, executor_lacks[kind])
            executor_lacks[kind] = round(executor_lacks[kind] - for_executor, 3)  # as Mesos does
            if for_executor:
                executor_resources.append(operations.portion(resource, for_executor))
            if amount > for_executor:
                task_resources.append(operations.portion(resource, amount - for_executor))
        name = f"{TRANSFER_PREFIX}{pod.name}"
        executor = bare_executor_info(
            ledger.service,
            name,
            executor_id(ledger.service.name, name, self._new_id()),
            ledger.framework.current or "",
            [*executor_resources, *volumes],
            self._settings,
            grace=KILL_GRACE_SECONDS,
            cached=not failures,
            agent_fetches_runtimes=bool(failures),
        )
        return executor, task_resources

    def _task_info(
        self,
        move: Move,
        pod: Pod,
        task: TransferTask,
        executor: Json,
        reserved_resources: list[Json],
        extras: TransferExtras,
    ) -> Json:
        """Return the TaskInfo of a sender or a receiver. Its `data` instructs the executor."""
        assert move.session is not None
        assert move.target is not None
        assert pod.reservation is not None
        ledger = self._ledger
        is_sender = task is move.session.sender
        resources = [*reserved_resources, *extras.resources]
        memory_mb = sum(part["scalar"]["value"] for part in resources if part["name"] == "mem")
        # With `fresh`, the receiver refuses a volume that has files other than an unfinished copy.
        # That check is skipped only if an earlier receiver has accepted this target (`sent`), and
        # the move is not *doubted*. It is doubted while its record may come from an old backup of
        # ZooKeeper, so that the instance may have run on the target since.
        has_only_half_copy = move.sent and move.pod not in ledger.observed.doubted_moves
        transfer = Transfer(
            session=move.session.id,
            sends=is_sender,
            host=move.target.ip,
            port=move.session.port,
            volumes=conversion.copied_paths(ledger, move),
            limit=move.limit,
            fresh=not is_sender and not has_only_half_copy,
            memory_mb=int(memory_mb),
        )
        # References to the keys of the encrypted volumes on this task's side.
        if is_sender:
            keys = volume_keys(pod.reservation, ledger.spec_of(pod), ledger.replicas, executor)
        else:
            keys = volume_keys(move.target, None, ledger.replicas, executor)
        launch = TaskLaunch(
            command="",
            environment={},
            output=OUTPUT_NAME,
            reports=True,
            transfer=transfer,
            encryption=keys,
            # For the stamps, the sender counts as a server, and the receiver as a task that ends.
            stamps=extras.stamps and extras.stamps._replace(kind=SERVER if is_sender else JOB),
        )
        return {
            "name": f"{TRANSFER_PREFIX}{pod.name}-{SENDER if is_sender else RECEIVER}",
            "task_id": {"value": task.id},
            "agent_id": {"value": task.agent_id},
            "resources": resources,
            "executor": executor,
            "kill_policy": {"grace_period": {"nanoseconds": KILL_GRACE_SECONDS * NANOSECONDS}},
            "labels": operations.as_labels({"service": ledger.service.name, MOVE_LABEL: pod.name}),
            "data": launch.encode(),
        }


def borrow_resources(
    pool: AgentPool,
    reservation: Reservation,
    executor_share: ExecutorShare,
    needs_port: bool,
    beside: bool = False,
) -> TransferExtras | Refusal:
    """Take the resources that a transfer task lacks from `pool`, the offers of one agent.

    The task runs on `reservation`. With `beside` it runs beside the instance's tasks, which use all
    of the reservation. If the agent has too little, return a Refusal and leave the pool unchanged.
    """
    if beside:
        from_reservation = {"cpus": 0.0, "mem": 0.0}
    else:
        from_reservation = {
            "cpus": reservation.cpus - executor_share.cpus,
            "mem": reservation.memory_mb - executor_share.memory_mb,
        }
    # Try the resources of the role for which the agent has statically reserved, then unreserved
    # ones.
    refusal = None
    for role in dict.fromkeys((reservation.pre_reserved_role, ANY_ROLE)):  # each role once
        free = pool.copy_of_free(role)  # a copy
        extras = _borrow_from_role(free, from_reservation, needs_port)
        if isinstance(extras, TransferExtras):
            pool.set_free(free)
            return extras
        refusal = refusal or extras
    assert refusal is not None
    if not beside:
        return refusal
    remedy = f"`holdfast maintenance start {reservation.hostname}` stops it, and it is copied then"
    return Refusal(refusal.rule, f"{refusal.detail} beside the instance. {remedy}")


def _borrow_from_role(
    free: FreeResources, from_reservation: dict[str, float], needs_port: bool
) -> TransferExtras | Refusal:
    """Subtract from `free` what a transfer task needs and can use, and return those resources.

    `from_reservation` has the amounts that the task has already, by resource name.
    """
    missing_mb = MIN_MEMORY_MB - from_reservation["mem"]
    if missing_mb > free.amounts["mem"]:
        needed = scalar_text(missing_mb)
        offered = scalar_text(free.amounts["mem"])
        return Refusal("mem", f"the copy needs {needed} MB, the agent offers {offered}")
    if needs_port and not free.ports:
        return Refusal("ports", "the copy needs a free port")
    port = max(range_end for _, range_end in free.ports) if needs_port else 0
    useful = {
        name: min(total - from_reservation[name], free.amounts[name] / 2)
        for name, total in USEFUL_AMOUNTS.items()
    }
    # Round down, but take at least the memory that is missing for MIN_MEMORY_MB.
    rounded = {"cpus": int(useful["cpus"] * 100) / 100, "mem": max(missing_mb, int(useful["mem"]))}
    amounts = {name: amount for name, amount in rounded.items() if amount > 0}
    free.take(amounts, [port] if needs_port else ())
    resources = [operations.scalar(name, amount) for name, amount in amounts.items()]
    if needs_port:
        resources.append(operations.ports([port]))
    if free.role != ANY_ROLE:
        static_reservation = {"reservations": [{"type": "STATIC", "role": free.role}]}
        resources = [resource | static_reservation for resource in resources]
    return TransferExtras(tuple(resources), port)
