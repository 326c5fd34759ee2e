"""Describes which secrets, keys and certificates the scheduler cannot deliver to tasks.

The core never sees the value of a secret. The scheduler's process checks the secret store and the
certificate authority, and sends the core a `Shortage` whenever the result changes. The core then
launches no task that would lack something. It also stops no task that could not start again.

Two more things can be missing: a *runtime*, which is software that the scheduler serves to tasks
for download, and a *tool folder*, which is a directory in a backup repository.

A `Shortage` also carries related facts: which secrets have changed, and who signs certificates.
Times are seconds since the epoch.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import NamedTuple, Self

from holdfast.core.records.encryption import Keys
from holdfast.service.model import PodSpec, SecretSpec, TaskSpec
from holdfast.service.runtimes import missing_runtime
from holdfast_executor.contract.confidential import Secret


@dataclass(frozen=True, slots=True)
class PodSecrets:
    """A group of secrets that is delivered together: those of a pod, or those of one task."""

    secrets: tuple[SecretSpec, ...]
    """The secrets as svc.yml declares them."""
    has_image: bool
    """Whether the pod has a container image. Its tasks get secrets through the agent's API, which
    accepts only text in environment variables."""
    is_task_specific: bool = False
    """True for the secrets of one task. False for the secrets that all tasks of the pod get."""

    @classmethod
    def of_pod(cls, pod: PodSpec) -> Self:
        """Return the secrets that all tasks of the pod get."""
        return cls(pod.secrets, pod.image is not None)

    @classmethod
    def of_task(cls, pod: PodSpec, task: TaskSpec) -> Self:
        """Return the secrets that only this task gets."""
        return cls(task.secrets, pod.image is not None, is_task_specific=True)

    def for_executor(self) -> tuple[Secret, ...]:
        """Return the secrets in the form that the executor gets, but without their values."""
        return tuple(
            Secret(spec.secret, spec.env_key or "", spec.file or "") for spec in self.secrets
        )


class SecretVersion(NamedTuple):
    """One period in the history of a secret, during which launches got the same value."""

    since: float
    """When the period began."""
    number: int
    """A number that stands for the value. Periods with equal values have equal numbers."""


def secret_version_at(versions: Sequence[SecretVersion], launched_at: float) -> int | None:
    """Return the number of the secret's value that a launch at that time got.

    `versions` are sorted by time. Return None if the launch was before all of them.
    """
    for version in reversed(versions):
        if version.since <= launched_at:
            return version.number
    return None


class RotationStage(StrEnum):
    """How far the replacement of the scheduler's own certificate authority is."""

    ALONE = "alone"
    """There is only one authority. No rotation is running."""
    COMING = "the next one is already trusted"
    """New tasks also trust the next authority, but the old authority still signs."""
    FORMER = "the former one is still trusted"
    """The new authority signs, and new tasks still trust the old authority."""


@dataclass(frozen=True, slots=True)
class Signer:
    """The certificate authority that signs the TLS certificates of tasks."""

    id: str
    """Identifies the authority together with all certificates that tasks are given to trust. So it
    changes with each stage of a rotation."""
    ends: float
    """When the authority's own certificate expires."""
    stage: RotationStage | None = None
    """The stage of the rotation. None for an authority that the operator provides."""
    earlier_expiring_issuer: tuple[str, float] | None = None
    """The name and expiry time of a certificate higher in the chain, if that expires earlier."""

    @property
    def trusted_until(self) -> float:
        """When clients begin to refuse the chain.

        That can be before `ends`, if a higher certificate expires first. The authority still signs
        after that time, because some clients, such as Java's, accept an expired root.
        """
        if self.earlier_expiring_issuer is None:
            return self.ends
        _, issuer_expires_at = self.earlier_expiring_issuer
        return issuer_expires_at


@dataclass(frozen=True, slots=True)
class Shortage:
    """Everything that launches would lack at the moment. By default nothing is lacking."""

    secrets: Mapping[PodSecrets, str] = field(default_factory=dict)
    """The groups of secrets that cannot be delivered, each with the reason. A reason is a phrase
    that completes the sentence "it waits ..."."""
    certificates: str = ""
    """Why no certificate can be made. "" if certificates can be made."""
    signer: Signer | None = None
    """The authority that makes the certificates. None if there is none, or no task needs one."""
    versions: Mapping[str, tuple[SecretVersion, ...]] = field(default_factory=dict)
    """The history of each secret that this scheduler has seen change, by the secret's path."""
    marks: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """For each secret whose change starts a plan, the *marks* of its current value, the latest
    last. A mark is a token that stands for a value and reveals nothing about it. So the core can
    store a mark, and later notice a change because that mark is no longer listed here."""
    keys: Keys = field(default_factory=Keys)
    """The state of the keys of encrypted volumes."""
    runtimes: frozenset[str] = frozenset()
    """The names of the runtimes that this scheduler serves to tasks. Other runtimes are missing."""
    tool_folders: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """Why tool folders are unavailable, by (service, repository). A tool folder is a directory in
    a backup repository that a service's own backup tool uses."""

    def of_service(self, service_name: str) -> Self:
        """Return the shortage without the tool folders of other services."""
        tool_folders = {
            (service, repository): reason
            for (service, repository), reason in self.tool_folders.items()
            if service == service_name
        }
        return replace(self, tool_folders=tool_folders)

    def why_task_secrets_missing(self, spec: PodSpec, task_names: Collection[str]) -> str | None:
        """Return why one of these tasks cannot get the secrets that only this task has, or None.

        Such secrets delay only their own task, not the other tasks of the pod.
        """
        for task in spec.rerun_tasks:
            if task.name in task_names:
                task_secrets = PodSecrets.of_task(spec, task)
                if task_secrets in self.secrets:
                    return f"it waits {self.secrets[task_secrets]}"
        return None

    def why_tasks_wait(self, spec: PodSpec, task_names: Iterable[str]) -> str | None:
        """Return why these tasks of the pod cannot be launched now. None if they lack nothing."""
        reasons = []
        if secrets_reason := self.secrets.get(PodSecrets.of_pod(spec)):
            reasons.append(secrets_reason)
        names = set(task_names)
        if self.certificates and any(
            task.transport_encryption for task in spec.tasks if task.name in names
        ):
            reasons.append(f"for a certificate: {self.certificates}")
        for (_, repository), problem in self.tool_folders.items():
            if any(folder.repository == repository for folder in spec.tool_folders):
                reasons.append(f"for a tool folder: {problem}")
        if runtime := missing_runtime(spec, self.runtimes):
            reasons.append(f"for {runtime}")
        if not reasons:
            return None
        return f"it waits {'; '.join(reasons)}"
