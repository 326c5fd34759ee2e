"""Remembers what agents support, and asks each agent once, when it first matters."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import lru_cache

from immutables import Map

from holdfast.core.effects import InspectAgent
from holdfast.core.events import AgentInspected
from holdfast.core.offers.versioned_keys import VersionedKey, may_run_without, versioned_keys
from holdfast.core.outbox import Outbox
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.pool import AgentPool
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.mesos.messages import AgentFeatures
from holdfast.mesos.versions import Component, Version
from holdfast.service.model import PodSpec, SeccompSpec

RULE = "agent"

AGAIN_SECONDS = 60.0
"""An agent that did not answer, or could not do what was needed, is asked again after that time:
an agent may come back with other settings under its former id."""

PATIENCE_SECONDS = 60.0
"""An answer that has not come after so long is not waited for any more."""

MOST_AGENTS = 10_000
"""What is known of so many agents is kept; the one that was asked first is forgotten first."""


@dataclass(frozen=True, slots=True)
class Need:
    """Something of svc.yml that an agent must be set up for, and how to do that."""

    what: str
    advice: str
    met: Callable[[AgentFeatures], bool]


@dataclass(frozen=True, slots=True)
class AgentRefusal(Refusal):
    """In its `sentence`, `{host}` stands for the name of the agent."""

    sentence: str

    def about(self, host: str) -> str:
        return self.sentence.replace("{host}", host, 1)


_FORMER_NAMES = {
    "process": ("posix/cpu", "posix/mem"),
    "cgroups": ("cgroups/cpu", "cgroups/mem"),
    "posix/disk": ("disk/du",),
}


@lru_cache(maxsize=64)
def isolators_of(flag: frozenset[str]) -> frozenset[str]:
    """Return the isolators that an agent on Linux uses, given the names in its `--isolation`.

    Source: `MesosContainerizer::create` in src/slave/containerizer/mesos/containerizer.cpp.
    """
    used = {name for typed in flag for name in _FORMER_NAMES.get(typed, (typed,))}
    if not any(name.startswith("filesystem/") for name in used):
        used.add("filesystem/posix")
    if not any(name.startswith("network/") for name in used - {"network/ports"}):
        used.add("network/cni")
    if "filesystem/linux" in used:
        used |= {"volume/image", "volume/host_path", "volume/sandbox_path"}
    return frozenset({*used, "environment_secret"})


def _uses(agent: AgentFeatures, *names: str) -> bool:
    return isolators_of(agent.isolation).issuperset(names)


def _isolators(what: str, *names: str, further: str = "") -> Need:
    flag = f"--isolation=...,{','.join(names)}{further}"
    return Need(what, f"start it with {flag}", lambda agent: _uses(agent, *names))


_IMAGE = Need(
    "image",
    "start it with --image_providers=docker --isolation=...,filesystem/linux,docker/runtime",
    lambda agent: (
        "docker" in agent.image_providers
        and _uses(agent, "filesystem/linux", "docker/runtime", "volume/sandbox_path")
    ),
)
_RLIMITS = _isolators("rlimits of tasks with an image", "posix/rlimits")
_NETWORKS = Need(
    "networks",
    "start it with --network_cni_config_dir=... --network_cni_plugins_dir=..., and without a"
    " network isolator other than network/cni and network/ports",
    lambda agent: _uses(agent, "network/cni") and agent.has_cni,
)
_HOST_VOLUMES = _isolators("host-volumes", "filesystem/linux")
_EXTERNAL_VOLUMES = _isolators(
    "external-volumes",
    "filesystem/linux",
    "docker/volume",
    further=" and dvdcli in its PATH",
)
_CSI_VOLUMES = _isolators(
    "external-volumes of type CSI",
    "filesystem/linux",
    "volume/csi",
    further=" --csi_plugin_config_dir=...",
)
REPLICATED_VOLUMES = _isolators(
    "replicated volumes",
    "filesystem/linux",
    "docker/volume",
    further=" after `holdfast storage install`",
)
_SECCOMP = _isolators("seccomp", "linux/seccomp")
_IPC = _isolators("ipc-mode and shm-size", "filesystem/linux", "namespaces/ipc")


def needs(pod: PodSpec) -> tuple[Need, ...]:
    """Return what an agent must be set up for, for instances of `pod` to run there as asked."""
    return tuple(_needs(pod))


def _needs(pod: PodSpec) -> Iterator[Need]:
    if pod.image is not None:
        yield _IMAGE
        if pod.rlimits:
            yield _RLIMITS
    if pod.networks:
        yield _NETWORKS
    if pod.host_volumes:
        yield _HOST_VOLUMES
    if any(volume.csi is None for volume in pod.external_volumes):
        yield _EXTERNAL_VOLUMES
    if any(volume.csi for volume in pod.external_volumes):
        yield _CSI_VOLUMES
    if pod.replicated_volumes:
        yield REPLICATED_VOLUMES
    if pod.seccomp != SeccompSpec():
        yield _SECCOMP
    if pod.ipc != (None, None) or any(task.has_own_ipc for task in pod.tasks):
        yield _IPC


def cannot(
    wanted: tuple[Need, ...],
    agent: AgentFeatures,
    keys: Iterable[VersionedKey] = (),
    master: Version = (),
) -> Refusal | None:
    """Return the `keys` that Mesos is too old for, and the needs that the agent is not set up for.

    Return None if the agent can do all.
    """
    lacking = [
        f"{key.name} (it {key.needs(found)})"
        for key in keys
        if (found := key.feature.too_old(master, agent.version))
    ]
    lacking += [f"{need.what} ({need.advice})" for need in wanted if not need.met(agent)]
    detail = f"cannot: {'; '.join(lacking)}"
    return AgentRefusal(RULE, detail, "agent {host} " + detail) if lacking else None


def _unknown(before: str, after: str) -> Refusal:
    """Return the refusal of an agent that has not answered, from the words around its name."""
    return AgentRefusal(RULE, f"{before} the agent {after}", f"{before} agent {{host}} {after}")


@dataclass(frozen=True, slots=True)
class Inspection:
    """What an agent told at `at`, or why it is not known; both empty while it is being asked."""

    at: float
    features: AgentFeatures | None = None
    reason: str = ""


class Inspections:
    """Remembers the answers of agents by their ids. Nothing of it is stored."""

    def __init__(self, ledger: Ledger, out: Outbox) -> None:
        self._ledger, self._out = ledger, out
        self.answers = 0
        self.versions: Map[str, Version] = Map()
        """The versions that agents have last reported, by their ids."""
        self._features = {key.feature for key in versioned_keys(*ledger.service.pods)}
        self._known: dict[str, Inspection] = {}
        self._last: tuple[PodSpec | None, tuple[Need, ...], tuple[VersionedKey, ...]] = None, (), ()
        """What was last asked for: it is asked of many agents, and for many instances."""

    def refusal(
        self, spec: PodSpec, pool: AgentPool, now: float, pod: Pod | None = None
    ) -> Refusal | None:
        """Return why the pod cannot run on the agent, as far as is known; None when it can.

        An agent that nothing is known of is refused for the moment, and will be asked. `pod` is the
        record of the instance, if it has one: it may have run without a key that Mesos ignores.
        """
        if self._last[0] is not spec:
            self._last = spec, needs(spec), versioned_keys(spec)
        _, wanted, keys = self._last
        if not wanted and not keys:
            return None
        known = self._known.get(pool.agent_id)
        if known is None:
            return self._ask(pool, now)
        if known.features is None:
            if not known.reason:
                patient = now - known.at <= PATIENCE_SECONDS
                return _ASKING if patient else self._ask(pool, now)
            if now - known.at > AGAIN_SECONDS:
                self._ask(pool, now)
            return _unknown("it is not known what", f"supports: {known.reason}")
        master, agent = self._ledger.observed.master_version, known.features.version
        too_new = [key for key in keys if key.feature.too_old(master, agent)]
        records = self._records_of(pod) if too_new else []
        required = [
            key
            for key in too_new
            if not may_run_without(key, records, self._ledger.configs, pool, master, agent)
        ]
        lacking = cannot(wanted, known.features, required, master)
        if lacking and now - known.at > AGAIN_SECONDS:
            self._ask(pool, now)
        return lacking

    def _records_of(self, pod: Pod | None) -> list[Pod]:
        """Return the record of an instance, and those of its retired volumes."""
        if pod is None:
            return []
        retired = self._ledger.index.left_by(pod.name)
        return [pod, *(self._ledger.retired[id_].former for id_ in retired)]

    def may_make_exception_for(self, name: str) -> bool:
        """Return whether an agent may accept this instance although it refuses a new one."""
        has_retired_volumes = bool(self._ledger.index.left_by(name))
        return bool(self._features) and (has_retired_volumes or self._is_master_too_old())

    def _is_master_too_old(self) -> bool:
        """Return whether the service has a key that is newer than the master."""
        master = self._ledger.observed.master_version
        return any(feature.is_newer_than(master) for feature in self._features)

    def ask_for_versions(self, pools: Iterable[AgentPool], now: float) -> None:
        """Ask the agents on which instances may run without a key, so that a condition can warn.

        An agent that was too old is asked again after a while, because it may have been upgraded.
        """
        agents_may_ignore = any(Component.AGENT in each.ignored_by for each in self._features)
        if not agents_may_ignore and not self._is_master_too_old():
            return
        for pool in pools:
            if not self._ledger.index.on_agent(pool.agent_id):
                continue
            known, version = self._known.get(pool.agent_id), self.versions.get(pool.agent_id, ())
            is_recent = known is not None and now - known.at <= AGAIN_SECONDS
            is_too_old = any(feature.is_newer_than(version) for feature in self._features)
            if not is_recent and (is_too_old or not version):
                self._ask(pool, now)

    def features(self, agent_id: str) -> AgentFeatures | None:
        """Return what the agent has answered, if anything."""
        known = self._known.get(agent_id)
        return known.features if known else None

    def asked_at(self, agent_id: str) -> float | None:
        """Return when the agent was asked, if its answer is still to come."""
        known = self._known.get(agent_id)
        return known.at if known and known.features is None and not known.reason else None

    def answered(self, event: AgentInspected, now: float) -> None:
        """Take the answer of an agent that was asked."""
        if event.agent_id in self._known:
            self.answers += 1
            self._known[event.agent_id] = Inspection(now, event.features, event.reason)
            if event.features is not None:
                self.versions = self.versions.set(event.agent_id, event.features.version)

    def forget(self, agent_id: str) -> None:
        """The agent is gone; if it comes back it may have other settings."""
        self._known.pop(agent_id, None)
        if agent_id in self.versions:
            self.versions = self.versions.delete(agent_id)

    def _ask(self, pool: AgentPool, now: float) -> Refusal:
        while len(self._known) >= MOST_AGENTS:
            self.forget(next(iter(self._known)))
        self._known[pool.agent_id] = Inspection(now)
        self._out.send(InspectAgent(pool.agent_id, pool.agent_url))
        return _ASKING


_ASKING = _unknown("the scheduler is asking", "what it supports")
