"""Tells the release of a running executor from its ExecutorInfo, and what it lacks for a task.

The ExecutorInfo is stored with the instance, and Mesos keeps it, so it survives lost records.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache

from holdfast import __version__
from holdfast.core.launch.entry import entry_of
from holdfast.core.records.pods import Json, Pod
from holdfast.mesos.parse import parse_labels
from holdfast.service.changes import pod_changed
from holdfast.service.model import PodSpec, ServiceSpec, TaskSpec
from holdfast_executor.contract import features
from holdfast_executor.contract.launch import ConfigTemplate, TaskLaunch, Volume
from holdfast_executor.contract.pull import ENV_LOGIN, Pull

VERSION_LABEL, FEATURES_LABEL = "holdfast_version", "holdfast_features"

_START_OF_0_1_0 = "exec python3 -SE holdfast-executor.pyz"
_START_OF_0_2_0 = "exec python3 -IS -c "
"""These releases set no labels, and start their executors with different commands."""


@dataclass(frozen=True, slots=True)
class ExecutorRelease:
    """The version and the features of an executor."""

    version: str
    features: frozenset[str]

    @property
    def is_older(self) -> bool:
        """Whether a restart would give the instance a later executor."""
        return _numbers(self.version) < _numbers(__version__) or not self.lacks_nothing

    @property
    def lacks_nothing(self) -> bool:
        return self.features >= features.FEATURES

    def lacks(self, required: Iterable[str]) -> list[str]:
        """Return those of the features that it does not have."""
        return sorted(set(required) - self.features)


RELEASE_0_2_0 = ExecutorRelease("0.2.0", features.OF_0_2_0)


def release_labels() -> dict[str, str]:
    """Return the labels of an executor that this scheduler starts."""
    return {VERSION_LABEL: __version__, FEATURES_LABEL: _listed(features.FEATURES)}


@lru_cache(maxsize=1)
def _listed(names: frozenset[str]) -> str:
    return ",".join(sorted(names))


def release_of(executor: Json | None) -> ExecutorRelease:
    """Return the release of an executor. Without evidence it has no features."""
    info = executor or {}
    labels = parse_labels(info.get("labels"))
    if VERSION_LABEL in labels:
        return _labelled(labels[VERSION_LABEL], labels.get(FEATURES_LABEL, ""))
    command = info.get("command", {}).get("value", "")
    if command.startswith(_START_OF_0_2_0):
        return RELEASE_0_2_0
    return ExecutorRelease("0.1.0" if command == _START_OF_0_1_0 else "unknown", frozenset())


@lru_cache(maxsize=32)
def _labelled(version: str, names: str) -> ExecutorRelease:
    return ExecutorRelease(version, frozenset(filter(None, names.split(","))))


def _numbers(version: str) -> tuple[int, ...]:
    return tuple(int(part) for part in version.split(".") if part.isdecimal())


def checks_stamps(executor: Json | None) -> bool:
    """Return whether an executor checks and writes the stamps of volumes."""
    return features.STAMPS in release_of(executor).features


def running_releases(pods: Mapping[str, Pod]) -> dict[str, ExecutorRelease]:
    """Return the release of each executor that runs or may run, by instance."""
    return {
        name: release_of(pod.executor)
        for name, pod in pods.items()
        if not all(task.dead for task in pod.tasks)
    }


def launch_volumes(spec: PodSpec) -> tuple[Volume, ...]:
    """Return the volumes of a pod as each launch of its tasks has them."""
    return tuple(Volume(volume.path, volume.settings) for volume in spec.volumes_with_settings)


def pull_of(spec: PodSpec, task: TaskSpec, store: str = "") -> Pull | None:
    """Return how the executor pulls the image; None for a task that earlier executors can run."""
    if spec.pin and spec.pin.source:
        return Pull(store, spec.pin.source, spec.pin.blobs, bool(spec.networks))
    logs_in = any(secret.env_key == ENV_LOGIN for secret in spec.secrets)
    is_new = logs_in or spec.mounts_into_image or entry_of(spec, task) is not None
    return Pull(store) if spec.image and is_new else None


def required_by(spec: PodSpec, task: TaskSpec) -> frozenset[str]:
    """Return the features that a launch of the task can require."""
    backs_up = task.backup is not None
    owners = spec.tasks if backs_up else (task,)  # a restore gets the files of all tasks
    configs = (config for owner in owners for config in owner.configs)
    return TaskLaunch(
        command=task.cmd,
        entry=entry_of(spec, task),
        hostname=spec.hostname(0),
        environment={},
        templates=tuple(ConfigTemplate(c.name, c.content, c.dest, c.render) for c in configs),
        kill_signal=str(task.kill_signal or "SIGTERM"),
        pull=pull_of(spec, task),
        reports=backs_up,
        mounts=() if spec.mounts_into_image else None,
        beside=backs_up and spec.image is not None,
        volumes=launch_volumes(spec),
    ).requires.union([features.PORT_CHECKS] if task.port_checks else [])


def lacks_for(pod: Pod, former: PodSpec | None, spec: PodSpec, task: str) -> list[str]:
    """Return the features that the running executor lacks to launch a task of `spec`.

    `former` is the pod as the live tasks were launched. A changed pod needs the features of all its
    tasks: the update is the moment for a restart, and a later backup or recovery is not.
    """
    release = release_of(pod.executor)
    if release.lacks_nothing:
        return []
    if former is None or not pod_changed(former, spec):
        return release.lacks(required_by(spec, spec.task(task)))
    of_all = (name for each in spec.tasks for name in required_by(spec, each))
    return release.lacks((features.BASH, *of_all))


def lacks_in_words(pod: Pod, lacking: Iterable[str]) -> str:
    """Return what the executor of an instance lacks, and the remedy."""
    return (
        f"the executor of {pod.name} (release {release_of(pod.executor).version}) lacks"
        f" {', '.join(lacking)}. To start a new executor, type `holdfast pod restart {pod.name}`"
    )


def unmeasured(service: ServiceSpec, pods: Mapping[str, Pod]) -> Iterator[str]:
    """Yield a note for each pod type with volumes whose `grow` cannot act."""
    for spec in service.pods:
        if not any(volume.grow for volume in spec.volumes):
            continue
        of_type = {name: pod for name, pod in pods.items() if pod.type == spec.type}
        releases = running_releases(of_type)
        names = sorted(name for name in releases if releases[name].lacks([features.VOLUME_USE]))
        if names:
            more = f". `holdfast version` lists {len(names) - 1} more" if names[1:] else ""
            why = lacks_in_words(pods[names[0]], [features.VOLUME_USE])
            yield f"volumes of {spec.type} are not measured, so `grow` does nothing: {why}{more}"
