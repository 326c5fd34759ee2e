"""Lists the secrets and TLS certificates that launches need. The core knows them only by name.

A pod's secrets reach its tasks in one of two ways:

- On DC/OS with a secret store, the ExecutorInfo has references, and the agent resolves them.
- Otherwise the launch names the secrets in `TaskInfo.data`, and the scheduler's engine fills in the
  values when it sends the launch.

The engine also creates and signs the certificates that a launch describes. `needs` lists in advance
all that the engine must have ready for the services.

A *tool folder* is a directory in a backup repository that the service's own backup tool uses. Its
credentials reach the tasks like a secret.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

from holdfast.core.launch.mounts import in_sandbox
from holdfast.core.records.pods import Json
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.task_records import Task, TaskCertificates
from holdfast.core.shortage import PodSecrets, Signer
from holdfast.service.instance_names import service_key
from holdfast.service.model import PodSpec, ServiceSpec, TaskSpec
from holdfast.service.model.backups import TOOL_FOLDER
from holdfast.service.task_env import Domains, task_host, task_instance_name
from holdfast_executor.contract import ENV_SECRET_FILES, ENV_SECRET_VARIABLES
from holdfast_executor.contract.confidential import Certificate, Secret

VALIDITY_SECONDS = 365 * 86400.0
"""How long a task's certificate is valid, from its launch on."""

AUTHORITY_PATH = "certificate-authority"
"""The record of the scheduler's own certificate authority, which has its key in encrypted form."""

COMMON_NAME_MAX = 64
"""The longest common name (RFC 5280). Like dcos-commons, Holdfast keeps the end of a longer one."""

_SPACE_LABEL = "DCOS_SPACE"
"""The label by which the secret store of DC/OS decides which secrets an executor may read."""


@dataclass(frozen=True, slots=True)
class SecretNeeds:
    """The confidential material that the engine must have ready for a set of services."""

    secrets: frozenset[PodSecrets] = frozenset()
    """The secrets of each pod that has any, and those of single tasks."""
    certificates: bool = False
    """Whether any task needs a TLS certificate."""
    watched: frozenset[str] = frozenset()
    """The paths of the secrets whose change makes a task run again."""
    key_secrets: frozenset[str] = frozenset()
    """The paths of the secrets from which the keys of encrypted volumes are derived. "" stands for
    keys that the scheduler makes itself."""
    tool_folders: frozenset[tuple[str, str]] = frozenset()
    """Pairs of a service's name and a backup repository. The service's own backup tool has a
    directory in that repository, and its tasks need the credentials for it."""


def needs(services: Collection[ServiceSpec]) -> SecretNeeds:
    """Return what the pods of all these services need."""
    secrets: set[PodSecrets] = set()
    has_certificates = False
    watched: set[str] = set()
    key_secrets: set[str] = set()
    folders: set[tuple[str, str]] = set()
    for service in services:
        for pod in service.pods:
            if pod.secrets:
                secrets.add(PodSecrets.of_pod(pod))
            for task in pod.rerun_tasks:  # the tasks that run again when their inputs change
                if task.secrets:
                    secrets.add(PodSecrets.of_task(pod, task))
                watched.update(spec.secret for spec in pod.secrets_of(task))
            if any(task.transport_encryption for task in pod.tasks):
                has_certificates = True
            # `encryptions` has the encryption setting of each volume, or None for a plain volume.
            key_secrets.update(spec.secret for spec in pod.encryptions.values() if spec is not None)
            folders.update((service.name, folder.repository) for folder in pod.tool_folders)
    return SecretNeeds(
        frozenset(secrets),
        has_certificates,
        frozenset(watched),
        frozenset(key_secrets),
        frozenset(folders),
    )


# -- secrets that the agent resolves --------------------------------------------------------------


def with_references(executor: Json, spec: PodSpec, space: str) -> dict[str, Any]:
    """Return the ExecutorInfo with references to the pod's secrets in the store of DC/OS.

    `space` is the service's path. The store gives a service the secrets at or above that path.
    """
    info = dict(executor)
    if not spec.secrets:
        return info
    labels = info.get("labels", {}).get("labels", ())
    info["labels"] = {"labels": [*labels, {"key": _SPACE_LABEL, "value": space}]}

    variables = info["command"].get("environment", {}).get("variables", ())
    environment = {"variables": [*variables, *_reference_variables(spec)]}
    info["command"] = {**info["command"], "environment": environment}

    # An absolute path is meant for the tasks' image, so the executor gets the file in its sandbox.
    volumes = [
        {**volume, "container_path": in_sandbox(volume["container_path"])}
        for volume in reference_volumes(spec)
    ]
    if volumes:
        container = {"type": "MESOS", **info.get("container", {})}
        container["volumes"] = [*container.get("volumes", ()), *volumes]
        info["container"] = container
    return info


def _reference_variables(spec: PodSpec) -> list[Json]:
    """Return the secrets that are variables, and two lists of all secrets for the executor."""
    variables: list[Json] = [
        {"name": secret.env_key, "type": "SECRET", "secret": _reference(secret.secret)}
        for secret in spec.secrets
        if secret.env_key
    ]
    names = [secret.env_key for secret in spec.secrets if secret.env_key]
    files = [in_sandbox(secret.file) for secret in spec.secrets if secret.file]
    for name, values in ((ENV_SECRET_VARIABLES, names), (ENV_SECRET_FILES, files)):
        if values:
            variables.append({"name": name, "type": "VALUE", "value": ",".join(values)})
    return variables


def reference_volumes(spec: PodSpec) -> list[Json]:
    """Return a mesos.v1.Volume for each secret that the agent provides as a file."""
    return [
        {
            "mode": "RO",
            "container_path": secret.file,
            "source": {"type": "SECRET", "secret": _reference(secret.secret)},
        }
        for secret in spec.secrets
        if secret.file
    ]


def _reference(path: str) -> dict[str, Any]:
    return {"type": "REFERENCE", "reference": {"name": path}}


def has_references(executor: Json) -> bool:
    """Return whether the agent resolves the secrets of this ExecutorInfo."""
    labels = executor.get("labels", {}).get("labels", ())
    return any(label["key"] == _SPACE_LABEL for label in labels)


# -- secrets and certificates that the engine fills in --------------------------------------------


def secrets(spec: PodSpec, task: TaskSpec, executor: Json) -> tuple[Secret, ...]:
    """Return the task's own secrets, and those of its pod unless the agent resolves them."""
    # `for_executor` converts a group of secrets to the entries of `TaskInfo.data`.
    of_pod = () if has_references(executor) else PodSecrets.of_pod(spec).for_executor()
    return (*of_pod, *PodSecrets.of_task(spec, task).for_executor())


def tool_folders(spec: PodSpec, service: str) -> tuple[Secret, ...]:
    """Return the credentials of the pod's directories in backup repositories, by name.

    They have the form of secrets, because the executors of all releases accept those.
    """
    return tuple(
        Secret(
            f"{TOOL_FOLDER}{folder.repository}/{service_key(folder.service or service)}",
            folder.variable,
        )
        for folder in spec.tool_folders
    )


def certificates(
    service: ServiceSpec,
    pod: PodSpec,
    index: int,
    task: TaskSpec,
    reservation: Reservation,
    expires: float,
    domains: Domains | None = None,
) -> tuple[Certificate, ...]:
    """Describe a task's certificates, with the names of dcos-commons' CertificateNamesGenerator.

    Those names resolve only on DC/OS, so the agent's host name and address are added. Tasks of the
    pod with the same entry in `transport-encryption` share its files, so such a certificate has the
    names of all of them.
    """
    domains = domains or Domains()
    task_name = task_instance_name(pod, index, task)
    common_name = f"{_dns_label(task_name)}.{_dns_label(service.name)}"[-COMMON_NAME_MAX:]
    described = []
    for entry in task.transport_encryption:
        sharing = [other for other in pod.tasks if entry in other.transport_encryption]
        # The task's own names come first, for programs that read only the first name.
        sharing.sort(key=lambda other: other.name != task.name)
        names = []
        for other in sharing:
            names += _dcos_names(service, pod, index, other, domains)
        names += [reservation.hostname, reservation.ip]
        described.append(
            Certificate(
                name=entry.name,
                form=entry.type.value,
                common_name=common_name,
                names=tuple(dict.fromkeys(name for name in names if name)),
                expires=expires,
            )
        )
    return tuple(described)


def _dcos_names(
    service: ServiceSpec, pod: PodSpec, index: int, task: TaskSpec, domains: Domains
) -> list[str]:
    """Return the DNS names of a task on DC/OS: its own, and those of its virtual IPs."""
    service_label = service.name.replace("/", "")
    return [
        task_host(service, pod, index, task, domains),
        *(
            f"{port.vip.prefix}.{service_label}.{domains.vips}"
            for port in pod.resources(task).ports
            if port.vip
        ),
    ]


def _dns_label(name: str) -> str:
    return name.replace(".", "-").replace("/", "")


def certificate_expiry(
    configs: Mapping[str, ServiceSpec], pod_type: str, task: Task
) -> float | None:
    """Return when the certificates of a launched task expire, or None if it has none.

    `configs` has the versions of svc.yml by id, among them the one that the task was launched with.
    """
    service = configs.get(task.config_id)
    if service is None:
        return None
    specs = (spec for pod in service.pods if pod.type == pod_type for spec in pod.tasks)
    if any(spec.name == task.name and spec.transport_encryption for spec in specs):
        return certificates_end(task)
    return None


def certificates_end(task: Task) -> float:
    """Return the recorded expiry of the task's certificates, or else the usual one."""
    return task.certificates.ends if task.certificates else task.launched_at + VALIDITY_SECONDS


def certificate_record(signer: Signer | None, launched: float) -> TaskCertificates | None:
    """Return the record of the certificates of a task that is launched at that time.

    They expire no later than the certificate of their `signer`. Without a signer, return None.
    """
    if signer is None:
        return None
    return TaskCertificates(min(launched + VALIDITY_SECONDS, signer.ends), signer.id)
