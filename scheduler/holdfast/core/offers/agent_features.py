"""Checks whether an agent is set up for the features that a pod uses, such as images or seccomp.

An offer does not show the agent's isolators or its version of Mesos. So the scheduler sends the
agent an HTTP request, the *question*, when the answer first matters. It refuses the agent's offers
until the answer arrives. A pod that needs no special feature causes no question.

An agent must satisfy two kinds of requirement. An `AgentNeed` is a setting of the agent, such as an
isolator. A `VersionedKey` is a key of svc.yml that needs a recent version of Mesos. An older master
or agent may silently ignore such a key. The key's `feature` has the first version that supports it,
and lists in `ignored_by` which of the two would ignore it.

A *pool* is the combined offers of one agent. A `PodSpec` is a pod as svc.yml defines it, and a
`Pod` is the stored record of one of its instances, such as `db-0`.
"""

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

REFUSAL_RULE = "agent"
"""The rule in all refusals of this module."""

RETRY_SECONDS = 60.0
"""The age at which a failed or insufficient answer is requested again. An agent can restart with
other settings and keep its id."""

ANSWER_TIMEOUT_SECONDS = 60.0
"""How long the scheduler waits for an answer before it repeats the question."""

MAX_AGENTS = 10_000
"""How many agents are remembered. The agent that was asked first is forgotten first."""


@dataclass(frozen=True, slots=True)
class AgentNeed:
    """A feature of svc.yml for which an agent must be set up."""

    feature_name: str
    """The name of the feature in messages, such as "seccomp"."""
    advice: str
    """How an operator sets the agent up, such as "start it with --isolation=...,linux/seccomp"."""
    is_met_by: Callable[[AgentFeatures], bool]
    """Returns whether an agent with these settings supports the feature."""


@dataclass(frozen=True, slots=True)
class AgentRefusal(Refusal):
    """The refusal of an agent that lacks a feature, or whose features are not known yet."""

    sentence: str
    """The reason as a complete clause, in which `{host}` stands for the agent's hostname."""

    def sentence_for(self, host: str) -> str:
        return self.sentence.replace("{host}", host, 1)


_ISOLATOR_ALIASES = {
    "process": ("posix/cpu", "posix/mem"),
    "cgroups": ("cgroups/cpu", "cgroups/mem"),
    "posix/disk": ("disk/du",),
}
"""The old names that `--isolation` still accepts, each with the isolators that it stands for."""


@lru_cache(maxsize=64)
def isolators_of(flag: frozenset[str]) -> frozenset[str]:
    """Return the isolators that an agent on Linux uses, given the names in its `--isolation` flag.

    Mesos adds isolators by itself. The rules here follow `MesosContainerizer::create` in
    src/slave/containerizer/mesos/containerizer.cpp.
    """
    isolators: set[str] = set()
    for name in flag:
        isolators.update(_ISOLATOR_ALIASES.get(name, (name,)))
    if not any(name.startswith("filesystem/") for name in isolators):
        isolators.add("filesystem/posix")
    if not any(name.startswith("network/") for name in isolators - {"network/ports"}):
        isolators.add("network/cni")
    if "filesystem/linux" in isolators:
        isolators |= {"volume/image", "volume/host_path", "volume/sandbox_path"}
    return frozenset({*isolators, "environment_secret"})


def _has_isolators(agent: AgentFeatures, *isolators: str) -> bool:
    return isolators_of(agent.isolation).issuperset(isolators)


def _isolator_need(feature_name: str, *isolators: str, more_advice: str = "") -> AgentNeed:
    """Return the need of a feature for which only the agent's isolators are checked."""
    flag = f"--isolation=...,{','.join(isolators)}{more_advice}"
    return AgentNeed(
        feature_name, f"start it with {flag}", lambda agent: _has_isolators(agent, *isolators)
    )


# The need of each feature. `_iterate_needs` says which keys of svc.yml lead to which need.
_IMAGE = AgentNeed(
    "image",
    "start it with --image_providers=docker --isolation=...,filesystem/linux,docker/runtime",
    lambda agent: (
        "docker" in agent.image_providers
        and _has_isolators(agent, "filesystem/linux", "docker/runtime", "volume/sandbox_path")
    ),
)
_RLIMITS = _isolator_need("rlimits of tasks with an image", "posix/rlimits")
_NETWORKS = AgentNeed(
    "networks",
    "start it with --network_cni_config_dir=... --network_cni_plugins_dir=..., and without a"
    " network isolator other than network/cni and network/ports",
    lambda agent: _has_isolators(agent, "network/cni") and agent.has_cni,
)
_HOST_VOLUMES = _isolator_need("host-volumes", "filesystem/linux")
_EXTERNAL_VOLUMES = _isolator_need(
    "external-volumes",
    "filesystem/linux",
    "docker/volume",
    more_advice=" and dvdcli in its PATH",
)
_CSI_VOLUMES = _isolator_need(
    "external-volumes of type CSI",
    "filesystem/linux",
    "volume/csi",
    more_advice=" --csi_plugin_config_dir=...",
)
REPLICATED_VOLUMES_NEED = _isolator_need(
    "replicated volumes",
    "filesystem/linux",
    "docker/volume",
    more_advice=" after `holdfast storage install`",
)
_SECCOMP = _isolator_need("seccomp", "linux/seccomp")
_IPC = _isolator_need("ipc-mode and shm-size", "filesystem/linux", "namespaces/ipc")


def _limit_need(resource: str, isolator: str) -> AgentNeed:
    """Return the need of a resource limit. An agent without the isolator drops the task."""
    return AgentNeed(
        f"resource-limits of {resource}",
        f"start it with --isolation=...,{isolator}, which Apache Mesos has only with cgroups v1",
        lambda agent: _has_isolators(agent, isolator) or _has_isolators(agent, "cgroups/all"),
    )


_CPU_LIMITS = _limit_need("cpus", "cgroups/cpu")
_MEMORY_LIMITS = _limit_need("memory", "cgroups/mem")


def agent_needs(pod: PodSpec) -> tuple[AgentNeed, ...]:
    """Return the features for which an agent must be set up in order to run the pod."""
    return tuple(_iterate_needs(pod))


def _iterate_needs(pod: PodSpec) -> Iterator[AgentNeed]:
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
        yield REPLICATED_VOLUMES_NEED
    if pod.seccomp != SeccompSpec():  # not the default
        yield _SECCOMP
    # `ipc` is the pair of the IPC mode and the size of /dev/shm.
    if pod.ipc != (None, None) or any(task.has_own_ipc for task in pod.tasks):
        yield _IPC
    limits = [pod.resources(task).limits for task in pod.tasks]
    if any(limit.cpus is not None for limit in limits):
        yield _CPU_LIMITS
    if any(limit.memory_mb is not None for limit in limits):
        yield _MEMORY_LIMITS


def unsupported_refusal(
    pod_needs: tuple[AgentNeed, ...],
    agent: AgentFeatures,
    keys: Iterable[VersionedKey] = (),
    master: Version = (),
) -> Refusal | None:
    """Return a refusal that lists the keys for which Mesos is too old, and the unmet needs.

    Return None if the agent supports all of them. An empty `master` is an unknown version.
    """
    unsupported = []
    for key in keys:
        if old_versions := key.feature.too_old(master, agent.version):
            unsupported.append(f"{key.name} (it {key.describe_requirement(old_versions)})")
    for need in pod_needs:
        if not need.is_met_by(agent):
            unsupported.append(f"{need.feature_name} ({need.advice})")
    if not unsupported:
        return None
    detail = f"cannot: {'; '.join(unsupported)}"
    return AgentRefusal(REFUSAL_RULE, detail, "agent {host} " + detail)


def _no_answer_refusal(before: str, after: str) -> Refusal:
    """Return the refusal of an agent without an answer, from the texts around the agent's name."""
    detail = f"{before} the agent {after}"
    return AgentRefusal(REFUSAL_RULE, detail, f"{before} agent {{host}} {after}")


_ANSWER_PENDING = _no_answer_refusal("the scheduler is asking", "what it supports")
"""The refusal of an agent while the question is open."""


@dataclass(frozen=True, slots=True)
class _Inspection:
    """The state of the question to one agent: open, answered or failed."""

    at: float
    """When the open question was sent, or when its result arrived."""
    features: AgentFeatures | None = None
    """The answer. None while the question is open, and after a failure."""
    failure: str = ""
    """Why the question failed. Empty while the question is open, and after an answer."""


class AgentInspections:
    """The questions to agents about their features, and the answers. They are only in memory."""

    def __init__(self, ledger: Ledger, outbox: Outbox) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._outbox = outbox
        """Collects the questions, which are sent later."""
        self.answer_count = 0
        """How many answers and failures have arrived. Each one is a reason to revive offers."""
        self.versions: Map[str, Version] = Map()
        """The version of Mesos that each agent reported last, by agent id."""
        self._versioned_features = {key.feature for key in versioned_keys(*ledger.service.pods)}
        """The features of Mesos that the service uses, and that an old version lacks."""
        self._by_agent: dict[str, _Inspection] = {}
        """The latest question to each agent, by agent id."""
        self._cached_spec: PodSpec | None = None
        """The pod that was checked last. One pod is checked for many agents and many instances."""
        self._cached_needs: tuple[AgentNeed, ...] = ()
        """The needs of `_cached_spec`."""
        self._cached_keys: tuple[VersionedKey, ...] = ()
        """The versioned keys of `_cached_spec`."""

    def check_agent(
        self, spec: PodSpec, pool: AgentPool, now: float, pod: Pod | None = None
    ) -> Refusal | None:
        """Return why the pod cannot run on the agent that makes the offers `pool`, or None.

        `pod` is the record of the instance, if it has one.

        1. A pod that needs nothing special may run on any agent.
        2. Without a current answer, the agent is asked, and is refused until it has answered.
        3. With an answer, the agent is refused for an unmet need, or for a key that is too new for
           its Mesos. The exception is an instance that has already run with that key being ignored.
        """
        if self._cached_spec is not spec:
            self._cached_needs = agent_needs(spec)
            self._cached_keys = versioned_keys(spec)
            self._cached_spec = spec
        if not self._cached_needs and not self._cached_keys:
            return None
        inspection = self._by_agent.get(pool.agent_id)
        if inspection is None or self._is_outdated(inspection, pod, now):
            self._ask(pool, now)
            return _ANSWER_PENDING
        if inspection.features is None:
            return self._refusal_without_answer(inspection, pool, now)

        # Compare the versions of the master and the agent with those that the keys need.
        master, agent = self._ledger.observed.master_version, inspection.features.version
        too_new = [key for key in self._cached_keys if key.feature.too_old(master, agent)]
        records = self._records_of(pod) if too_new else []
        required_keys = [
            key
            for key in too_new
            if not may_run_without(key, records, self._ledger.configs, pool, master, agent)
        ]
        refusal = unsupported_refusal(
            self._cached_needs, inspection.features, required_keys, master
        )
        # An operator may have set the agent up since it answered.
        if refusal and now - inspection.at > RETRY_SECONDS:
            self._ask(pool, now)
        return refusal

    def _is_outdated(self, inspection: _Inspection, pod: Pod | None, now: float) -> bool:
        """Return whether the agent must confirm its version before it gets `_cached_spec`.

        An agent can restart with an older Mesos and keep its id. It would then ignore some keys
        without an error. So for such keys an answer expires after RETRY_SECONDS. It also expires
        when a task of the instance ends, because the cause may be a restart of the agent.
        """
        if inspection.features is None:
            return False
        if not any(Component.AGENT in key.feature.ignored_by for key in self._cached_keys):
            return False
        tasks = pod.tasks if pod is not None else ()
        has_ended_since = any(task.dead and inspection.at < task.since <= now for task in tasks)
        return has_ended_since or now - inspection.at > RETRY_SECONDS

    def _refusal_without_answer(
        self, inspection: _Inspection, pool: AgentPool, now: float
    ) -> Refusal:
        """Return the refusal for an open or failed question, and repeat the question when due."""
        age = now - inspection.at
        if not inspection.failure:
            if age > ANSWER_TIMEOUT_SECONDS:
                self._ask(pool, now)
            return _ANSWER_PENDING
        if age > RETRY_SECONDS:
            self._ask(pool, now)
        return _no_answer_refusal("it is not known what", f"supports: {inspection.failure}")

    def _records_of(self, pod: Pod | None) -> list[Pod]:
        """Return the instance's record, and its earlier records that are kept with old volumes."""
        if pod is None:
            return []
        retired_ids = self._ledger.index.retired_of(pod.name)
        return [pod, *(self._ledger.retired[id_].former_record for id_ in retired_ids)]

    def may_make_exception_for(self, name: str) -> bool:
        """Return whether an agent might accept the instance `name` while it refuses new instances.

        That is the exception in `check_agent` for an instance that has run with an ignored key. It
        can apply on an agent where the instance has left volumes, and on any agent if the master is
        too old. The caller then must not reuse the refusals that other instances of the pod got.
        """
        if not self._versioned_features:
            return False
        has_old_volumes = bool(self._ledger.index.retired_of(name))
        return has_old_volumes or self._is_master_too_old()

    def _is_master_too_old(self) -> bool:
        """Return whether the service uses a key that the master's version lacks."""
        master = self._ledger.observed.master_version
        return any(feature.is_newer_than(master) for feature in self._versioned_features)

    def ask_for_versions(self, pools: Iterable[AgentPool], now: float) -> None:
        """Ask the agents with instances for their versions, if Mesos may be ignoring a key there.

        Operators get a warning for such an agent. An agent that was too old is asked again after
        RETRY_SECONDS, because it may have been upgraded.
        """
        features = self._versioned_features
        agents_may_ignore = any(Component.AGENT in feature.ignored_by for feature in features)
        if not agents_may_ignore and not self._is_master_too_old():
            return
        for pool in pools:
            if not self._ledger.index.instances_on_agent(pool.agent_id):
                continue
            inspection = self._by_agent.get(pool.agent_id)
            if inspection is not None and now - inspection.at <= RETRY_SECONDS:
                continue
            version = self.versions.get(pool.agent_id, ())  # () if it is unknown
            if not version or any(feature.is_newer_than(version) for feature in features):
                self._ask(pool, now)

    def features_of(self, agent_id: str) -> AgentFeatures | None:
        """Return the agent's answer to the latest question, or None if there is no answer."""
        inspection = self._by_agent.get(agent_id)
        return inspection.features if inspection else None

    def pending_since(self, agent_id: str) -> float | None:
        """Return when the open question to the agent was sent, or None if none is open."""
        inspection = self._by_agent.get(agent_id)
        if inspection is None or inspection.features is not None or inspection.failure:
            return None
        return inspection.at

    def on_agent_inspected(self, event: AgentInspected, now: float) -> None:
        """Record the result of a question. Ignore it if the agent was forgotten meanwhile."""
        if event.agent_id not in self._by_agent:
            return
        self.answer_count += 1
        self._by_agent[event.agent_id] = _Inspection(now, event.features, event.reason)
        if event.features is not None:
            self.versions = self.versions.set(event.agent_id, event.features.version)

    def forget(self, agent_id: str) -> None:
        """Forget the agent's answer. A lost agent may return with other settings."""
        self._by_agent.pop(agent_id, None)
        if agent_id in self.versions:
            self.versions = self.versions.delete(agent_id)

    def _ask(self, pool: AgentPool, now: float) -> None:
        """Send the question to the agent, and discard its previous answer."""
        while len(self._by_agent) >= MAX_AGENTS:
            oldest_id = next(iter(self._by_agent))
            self.forget(oldest_id)
        self._by_agent[pool.agent_id] = _Inspection(now)
        self._outbox.send(InspectAgent(pool.agent_id, pool.agent_url))
