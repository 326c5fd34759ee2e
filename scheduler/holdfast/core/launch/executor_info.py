"""Builds the ExecutorInfo of a pod instance.

Each instance has one custom executor, which runs all its tasks. The persistent volumes are
resources of that executor, and not of a task. Mesos then offers them again only after the executor
has ended, so a second executor can never start on the same data.
"""

from collections.abc import Collection, Sequence

from holdfast.core.launch import secrets as confidential
from holdfast.core.launch.containers import executor_container
from holdfast.core.launch.encryption import as_mounted
from holdfast.core.launch.executor_release import (
    release_labels,
)
from holdfast.core.launch.fetching import agent_uris, download_labels
from holdfast.core.launch.inputs import NANOSECONDS, LaunchSettings
from holdfast.core.placement.difference import Json, ReservedResources
from holdfast.core.records.reservations import Reservation
from holdfast.mesos.operations import as_labels
from holdfast.service.model import (
    PodSpec,
    ServiceSpec,
)
from holdfast_executor.contract import ARCHIVE_NAME
from holdfast_executor.contract.start_command import start_command

EXTRA_GRACE_SECONDS = 10
"""An executor gets this much longer to shut down than its tasks, so that they are not cut short."""


def executor_info(
    service: ServiceSpec,
    spec: PodSpec,
    reservation: Reservation,
    index: int,
    executor_id: str,
    framework_id: str,
    holding: ReservedResources,
    settings: LaunchSettings,
    cached: bool = True,
    replicated: Sequence[Json] = (),
    for_agent: Collection[str] = (),
    agent_fetches_runtimes: bool = False,
) -> Json:
    """Return the ExecutorInfo of an instance. Tasks that join it later must repeat it exactly.

    `holding` has the reserved resources as Mesos messages, and `replicated` the mounts of the
    instance's volumes in Ceph. `cached` lets the agent take the executor from its fetcher cache.
    `index` is the 0 of `db-0`.

    The executor normally downloads two things itself: the pod's `uris` that have a checksum
    (`spec.downloads`), and its *runtimes*, which are packaged programs that the scheduler serves.
    After it has failed at that, the agent's fetcher takes over. `for_agent` then has the URIs for
    the agent, and `agent_fetches_runtimes` is True.
    """
    uris = agent_uris(spec, for_agent)
    container = executor_container(service.name, spec, index, reservation.ports, replicated)
    share = holding.portion(settings.executor.cpus, settings.executor.memory_mb)
    info = bare_executor_info(
        service,
        f"{spec.type}-{index}",
        executor_id,
        framework_id,
        # The executor's own cpus and memory, and all persistent volumes.
        [*share, *as_mounted(holding.volumes, reservation, spec)],
        settings,
        grace=max(task.kill_grace_period for task in spec.tasks),
        # An entry of the fetcher cache is complete only when all URIs of its container are fetched
        # (fetcher.cpp, __fetch). A slow URI would hold up every other launch on that agent.
        cached=cached and not uris,
        runtimes=spec.runtimes,
        agent_fetches_runtimes=agent_fetches_runtimes,
    )
    info["command"]["uris"] += uris
    if spec.downloads:
        info["labels"] = as_labels({**release_labels(), **download_labels(spec)})
    if container:
        info["container"] = container
    if settings.secret_space is None:  # the scheduler sends the values of secrets itself
        return info
    # On DC/OS, the agent fetches the pod's secrets from the secret store.
    return confidential.with_references(info, spec, settings.secret_space)


def bare_executor_info(
    service: ServiceSpec,
    name: str,
    executor_id: str,
    framework_id: str,
    resources: list[Json],
    settings: LaunchSettings,
    *,
    grace: int,
    cached: bool,
    runtimes: Sequence[str] = (),
    agent_fetches_runtimes: bool = False,
) -> Json:
    """Return an ExecutorInfo without a container and without the service's files.

    `grace` is the longest kill grace period of its tasks, in seconds.
    """
    files = {ARCHIVE_NAME: settings.executor_uri}
    if settings.runtimes is not None:
        files |= settings.runtimes.files(runtimes, agent_fetches_runtimes)
    return {
        "type": "CUSTOM",
        "executor_id": {"value": executor_id},
        "framework_id": {"value": framework_id},
        "name": name,
        "source": service.name,
        "labels": as_labels(release_labels()),
        "command": {
            "shell": True,
            "value": start_command(settings.executor_sha256, settings.runtimes, runtimes),
            "uris": [
                {"value": uri, "output_file": path, "extract": False, "cache": cached}
                for path, uri in files.items()
            ],
            "user": service.user,
        },
        "resources": resources,
        "shutdown_grace_period": {"nanoseconds": (grace + EXTRA_GRACE_SECONDS) * NANOSECONDS},
    }
