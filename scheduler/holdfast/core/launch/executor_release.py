"""Finds the release of a running executor, and the features that it lacks for a task.

An upgrade of the scheduler restarts no task, so executors of earlier releases keep running. A new
task that joins such an executor may need a *feature* that the executor does not have. The instance
must then restart first.

`launch_volumes` and `pull_of` build two parts of a task's launch. They are here because they also
decide which features the launch needs.

Each ExecutorInfo has labels with the executor's version and features. It is stored with the
instance, and Mesos keeps it too, so it survives the loss of the scheduler's records.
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

VERSION_LABEL = "holdfast_version"
FEATURES_LABEL = "holdfast_features"

# These two releases set no labels. They are recognized by the command that starts their executors.
_START_OF_0_1_0 = "exec python3 -SE holdfast-executor.pyz"
_START_OF_0_2_0 = "exec python3 -IS -c "


@dataclass(frozen=True, slots=True)
class ExecutorRelease:
    """The version and the features of an executor."""

    version: str
    """Such as "0.17.0", or "unknown"."""
    features: frozenset[str]

    @property
    def is_older(self) -> bool:
        """Whether a restart would give the instance a later version or more features."""
        is_earlier_version = _version_numbers(self.version) < _version_numbers(__version__)
        return is_earlier_version or not self.lacks_nothing

    @property
    def lacks_nothing(self) -> bool:
        """Whether it has all features of this release's executor."""
        return self.features >= features.FEATURES

    def lacks(self, required: Iterable[str]) -> list[str]:
        """Return those of the required features that it does not have."""
        return sorted(set(required) - self.features)


RELEASE_0_2_0 = ExecutorRelease("0.2.0", features.OF_0_2_0)


def release_labels() -> dict[str, str]:
    """Return the labels of an executor that this scheduler starts."""
    return {VERSION_LABEL: __version__, FEATURES_LABEL: _join_features(features.FEATURES)}


@lru_cache(maxsize=1)
def _join_features(names: frozenset[str]) -> str:
    return ",".join(sorted(names))


def release_of(executor: Json | None) -> ExecutorRelease:
    """Return the release in an ExecutorInfo. An unknown release counts as having no features."""
    info = executor or {}
    labels = parse_labels(info.get("labels"))
    if VERSION_LABEL in labels:
        return _parse_release(labels[VERSION_LABEL], labels.get(FEATURES_LABEL, ""))
    command = info.get("command", {}).get("value", "")
    if command.startswith(_START_OF_0_2_0):
        return RELEASE_0_2_0
    return ExecutorRelease("0.1.0" if command == _START_OF_0_1_0 else "unknown", frozenset())


@lru_cache(maxsize=32)
def _parse_release(version: str, feature_names: str) -> ExecutorRelease:
    return ExecutorRelease(version, frozenset(name for name in feature_names.split(",") if name))


def _version_numbers(version: str) -> tuple[int, ...]:
    return tuple(int(part) for part in version.split(".") if part.isdecimal())


def checks_stamps(executor: Json | None) -> bool:
    """Return whether the executor checks and writes *stamps*.

    A stamp is an id and a counter in a volume, which reveal a wrong or older directory.
    """
    return features.STAMPS in release_of(executor).features


def running_releases(pods: Mapping[str, Pod]) -> dict[str, ExecutorRelease]:
    """Return the release of each executor that runs or may run, by instance name."""
    return {
        name: release_of(pod.executor)
        for name, pod in pods.items()
        if not all(task.dead for task in pod.tasks)
    }


def launch_volumes(spec: PodSpec) -> tuple[Volume, ...]:
    """Return the pod's volumes with the settings that the executor applies to them."""
    return tuple(Volume(volume.path, volume.settings) for volume in spec.volumes_with_settings)


def pull_of(spec: PodSpec, task: TaskSpec, store: str = "") -> Pull | None:
    """Return instructions for the executor's own pull of the image, or None if it needs none.

    The agent normally pulls the image. The executor does so if the scheduler has found the image's
    layers in its registry (the *pin*). It also does so if the task needs a recent executor anyway.
    Otherwise the result is None, so that an executor without this feature can still run the task.

    `store` is the agent's --docker_store_dir.
    """
    if spec.pin and spec.pin.source:
        return Pull(store, spec.pin.source, spec.pin.blobs, bool(spec.networks))
    has_registry_login = any(secret.env_key == ENV_LOGIN for secret in spec.secrets)
    # An *entry* makes the executor start the task itself, as for the image's own entrypoint.
    needs_newer_executor = (
        has_registry_login or spec.mounts_into_image or entry_of(spec, task) is not None
    )
    return Pull(store) if spec.image and needs_newer_executor else None


def features_required_by(spec: PodSpec, task: TaskSpec) -> frozenset[str]:
    """Return the features that any launch of the task can require.

    A `TaskLaunch` derives the features that it `requires` from its fields. So this builds a sample
    launch that sets every field which the task may use.
    """
    is_backup = task.backup is not None
    config_owners = spec.tasks if is_backup else (task,)  # a restore gets the files of all tasks
    templates = tuple(
        ConfigTemplate(config.name, config.content, config.dest, config.render)
        for owner in config_owners
        for config in owner.configs
    )
    sample = TaskLaunch(
        command=task.cmd,
        entry=entry_of(spec, task),
        hostname=spec.hostname(0),
        environment={},
        templates=templates,
        kill_signal=str(task.kill_signal or "SIGTERM"),
        pull=pull_of(spec, task),
        reports=is_backup,
        mounts=() if spec.mounts_into_image else None,
        beside=is_backup and spec.image is not None,  # mounts the backup program into the image
        volumes=launch_volumes(spec),
    )
    return sample.requires.union([features.PORT_CHECKS] if task.port_checks else [])


def missing_features_for(
    pod: Pod, running_spec: PodSpec | None, spec: PodSpec, task: str
) -> list[str]:
    """Return the features that the instance's running executor lacks to launch a task of `spec`.

    `running_spec` is the definition with which the live tasks were launched. If `spec` is the same,
    only the features of this task count. If it differs, this is an update, and the features of all
    tasks count. The executor then restarts during the update, and not later when a backup or a
    recovery needs the feature.
    """
    release = release_of(pod.executor)
    if release.lacks_nothing:
        return []
    if running_spec is None or not pod_changed(running_spec, spec):
        return release.lacks(features_required_by(spec, spec.task(task)))
    of_all_tasks = (name for other in spec.tasks for name in features_required_by(spec, other))
    # Any new definition may rely on its commands running in bash.
    return release.lacks((features.BASH, *of_all_tasks))


def describe_missing_features(pod: Pod, lacking: Iterable[str]) -> str:
    """Return a message that names the features which the executor lacks, and the remedy."""
    return (
        f"the executor of {pod.name} (release {release_of(pod.executor).version}) lacks"
        f" {', '.join(lacking)}. To start a new executor, type `holdfast pod restart {pod.name}`"
    )


def unmeasured_volume_warnings(service: ServiceSpec, pods: Mapping[str, Pod]) -> Iterator[str]:
    """Yield a message for each pod type with a `grow` rule whose executors measure no volumes.

    Such a rule enlarges a volume that is nearly full. Old executors do not report how full it is.
    """
    for spec in service.pods:
        if not any(volume.grow for volume in spec.volumes):
            continue
        releases = running_releases(
            {name: pod for name, pod in pods.items() if pod.type == spec.type}
        )
        names = sorted(name for name in releases if releases[name].lacks([features.VOLUME_USE]))
        if not names:
            continue
        why = describe_missing_features(pods[names[0]], [features.VOLUME_USE])
        if len(names) > 1:
            why += f". `holdfast version` lists {len(names) - 1} more"
        yield f"volumes of {spec.type} are not measured, so `grow` does nothing: {why}"
