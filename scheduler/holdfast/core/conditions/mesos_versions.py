"""Makes the conditions of a Mesos that is too old for Holdfast, or for a key of svc.yml."""

from collections.abc import Collection, Iterator

from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.condition import SCHEDULER, About, Condition, Subject, condition
from holdfast.core.conditions.naming import some
from holdfast.core.offers.versioned_keys import VersionedKey, versioned_keys
from holdfast.core.view import View
from holdfast.mesos.versions import Component, Version, why_unsupported
from holdfast.service.model import PodSpec

_UNSUPPORTED = "The data is kept, but no failed task restarts while the master is down."


def of_master_version(views: Collection[View], since: float) -> Iterator[Condition]:
    """Yield a condition if the version of the leading master is not supported."""
    master = max((view.master_version for view in views), default=())
    if why := why_unsupported(master):
        yield condition(Code.MESOS_TOO_OLD, SCHEDULER, since, why, "", data=_UNSUPPORTED)


def of_versioned_keys(view: View) -> Iterator[Condition]:
    """Yield a condition for each pod with keys that the master or its instances' agents lack."""
    for spec in view.service.pods:
        keys = versioned_keys(spec)
        agents = _agent_versions(view, spec) if keys else {}
        lacking = [
            f"{key.path} {key.needs(found)}"
            for key in keys
            if (found := _too_old(key, view.master_version, agents))
        ]
        if lacking:
            text = (
                f"{some(lacking, separator='; ', last='; and ')}. Such a key has no effect on the"
                " instances that run there, and no new instance starts there. Remove the key, or"
                " upgrade Mesos and restart the instances"
            )
            yield condition(Code.MESOS_TOO_OLD, Subject(About.POD, spec.type), view.begun, text, "")


def _agent_versions(view: View, spec: PodSpec) -> dict[str, Version]:
    """Return the versions of the agents of the pod's instances, by host name."""
    pods = (view.pods.get(f"{spec.type}-{index}") for index in range(spec.count))
    places = (pod.reservation for pod in pods if pod is not None and pod.reservation is not None)
    return {held.hostname: view.agent_versions.get(held.agent_id, ()) for held in places}


def _too_old(key: VersionedKey, master: Version, agents: dict[str, Version]) -> dict[str, Version]:
    """Return one component that lacks the key, with its version. Return nothing if none does.

    An agent that has not reported its version is taken to be no newer than the master.
    """
    feature = key.feature
    needs_master = Component.MASTER in feature.needed_by
    all_agents_known = bool(agents) and all(agents.values())
    if feature.is_newer_than(master) and (needs_master or not all_agents_known):
        return {Component.MASTER: master}
    for host, version in agents.items():
        if feature.is_newer_than(version):
            return {f"agent {host}": version}
    return {}
