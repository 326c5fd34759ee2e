"""Reports a Mesos version that is too old for Holdfast, or for a key of svc.yml.

Some keys of svc.yml need a feature of a later Mesos. An older master or agent silently ignores such
a key. For example, a host volume that should be read-only is then writable.

The functions `of_...` yield conditions, which are the faults that operators are shown. They read
views, which are snapshots of services. `scheduler.py` calls `of_master_version`, and `summary.py`
calls `of_versioned_keys`. A version is a tuple such as (1, 11, 0), and is empty if it is not known.
"""

from collections.abc import Collection, Iterator

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import (
    SCHEDULER,
    Condition,
    Subject,
    SubjectType,
    make_condition,
)
from holdfast.core.conditions.instance_state import recorded_instances
from holdfast.core.conditions.name_lists import join_shortened
from holdfast.core.offers.versioned_keys import VersionedKey, versioned_keys
from holdfast.core.view import View
from holdfast.mesos.versions import Component, Version, why_unsupported
from holdfast.service.model import PodSpec


def of_master_version(views: Collection[View], since: float) -> Iterator[Condition]:
    """Yield a condition that begins at `since` if the leading master's version is not supported."""
    master_version = max((view.master_version for view in views), default=())
    if why := why_unsupported(master_version):
        data = "The data is kept, but no failed task restarts while the master is down."
        yield make_condition(ConditionCode.MESOS_TOO_OLD, SCHEDULER, since, why, "", data=data)


def of_versioned_keys(view: View) -> Iterator[Condition]:
    """Yield a condition for each pod type with keys that need a later master or agent."""
    for spec in view.service.pods:
        key_texts = _describe_unsupported_keys(view, spec)
        if not key_texts:
            continue
        keys_text = join_shortened(key_texts, separator="; ", before_rest="; and ")
        text = (
            f"{keys_text}. Such a key has no effect on the"
            " instances that run there, and no new instance starts there. Remove the key, or"
            " upgrade Mesos and restart the instances"
        )
        yield make_condition(
            ConditionCode.MESOS_TOO_OLD,
            Subject(SubjectType.POD, spec.type),
            view.core_started_at,
            text,
            "",
        )


def _describe_unsupported_keys(view: View, spec: PodSpec) -> list[str]:
    """Return a text for each unsupported key, with the version that it needs and the one found."""
    keys = versioned_keys(spec)
    if not keys:
        return []
    agent_versions = _agent_versions(view, spec)
    texts = []
    for key in keys:
        if too_old := _find_too_old_component(key, view.master_version, agent_versions):
            texts.append(f"{key.path} {key.describe_requirement(too_old)}")
    return texts


def _agent_versions(view: View, spec: PodSpec) -> dict[str, Version]:
    """Return, by host name, the versions of the agents that have instances of the pod type."""
    versions = {}
    for pod in recorded_instances(view, spec):
        reservation = pod.reservation
        if reservation is not None:
            versions[reservation.hostname] = view.agent_versions.get(reservation.agent_id, ())
    return versions


def _find_too_old_component(
    key: VersionedKey, master_version: Version, agent_versions: dict[str, Version]
) -> dict[str, Version]:
    """Return the first component that is too old for the key, as {its name: its version}.

    A component is the master or an agent. Return an empty mapping if none is too old.

    The master is checked if it needs the feature itself. It is also checked if the version of an
    agent is not known: an agent is assumed to be no newer than its master.
    """
    feature = key.feature
    master_needs_feature = Component.MASTER in feature.needed_by
    all_agents_known = bool(agent_versions) and all(agent_versions.values())
    master_version_matters = master_needs_feature or not all_agents_known
    if master_version_matters and feature.is_newer_than(master_version):
        return {Component.MASTER: master_version}
    for host, version in agent_versions.items():
        if feature.is_newer_than(version):
            return {f"agent {host}": version}
    return {}
