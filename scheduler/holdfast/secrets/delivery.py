"""Adds secrets and certificates to launches before they are sent, and reports missing ones.

What deals with certificates is imported when it is needed: it slows the start.
"""

import datetime
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from holdfast.agent.backup import tool_folder
from holdfast.core.backups.unreliable import repository_fault
from holdfast.core.launch.complete import Complete
from holdfast.core.launch.secrets import SecretNeeds
from holdfast.core.shortage import PodSecrets, Shortage
from holdfast.inputs.text import encoding_of
from holdfast.mesos.parse import parse_labels
from holdfast.secrets.history import History
from holdfast.secrets.keyring import Keyring
from holdfast.secrets.marks import Marks
from holdfast.secrets.store import SecretStore, Unavailable
from holdfast.service.model.backups import TOOL_FOLDER
from holdfast.service.name_limits import LONGEST_TEXT
from holdfast_executor.contract.confidential import Secret
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.masking import ENV_REPOSITORY, Mask
from holdfast_executor.contract.transfer import ENV_KEYS

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

    from holdfast.secrets.authority import Authority
    from holdfast.secrets.own import OwnAuthority
    from holdfast.secrets.transfer_keys import TransferKeys

NO_AUTHORITY = (
    "the scheduler has no certificate authority; start it with --state-key-file, or with"
    " --tls-ca-certificate and --tls-ca-key"
)

NO_OWN_SECRETS = (
    "for the secrets of a task: with --secret-references, agents resolve only those of pods. Move"
    " them to the pod in svc.yml"
)

REPOSITORY = ENV_REPOSITORY
"""The variable that tells a task where it backs up to, with the credentials."""

MOST_IN_VARIABLES = 1_000_000
"""Maximum bytes of all secrets in variables of a task. Linux starts a program with at most 2 MiB,
or less if the stack is limited; svc.yml may use the other half.
"""


@dataclass(frozen=True, slots=True)
class RepositoryAccess:
    """What programs on agents are told of a repository, with the credentials, and for which
    `services`; None for all.
    """

    told: bytes
    services: Collection[str] | None = None
    environment: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The variables of restic in `told`, whose credentials are masked in messages."""


def tool_folder_fault(service: str, name: str, repositories: Mapping[str, RepositoryAccess]) -> str:
    """Return why the service gets no tool folder in the repository of that name; "" if it does."""
    allowed = {known: access.services for known, access in repositories.items()}
    why = repository_fault(name, service, allowed)
    if why or tool_folder.described(repositories[name].environment, service):
        return why
    return (
        f"the service's own backup tool cannot use the storage of the repository {name!r}. Use a"
        " repository whose `url` is a folder, or a bucket after s3:, azure: or gs:"
    )


@dataclass(frozen=True, slots=True)
class _Looked:
    """Why a launch would lack secrets of a pod, "" if it would not; valid while `stamps` do not
    change.
    """

    stamps: Sequence[object]
    why: str


def _is_text(content: bytes) -> bool:
    try:
        content.decode()
    except UnicodeDecodeError:
        return False
    return True


def _now() -> datetime.datetime:
    return datetime.datetime.now(datetime.UTC)


class Delivery:
    """Secrets and certificates of a scheduler. Without a `store`, agents resolve references to
    secrets.
    """

    def __init__(
        self,
        store: SecretStore | None,
        authority: Authority | OwnAuthority | None,
        clock: Callable[[], datetime.datetime] = _now,
        repositories: Mapping[str, RepositoryAccess] = MappingProxyType({}),
        keyring: Keyring | None = None,
    ) -> None:
        """`repositories` are where backups go, by name. `keyring` has the keys of volumes."""
        self.keyring = keyring or Keyring({})
        self._store = store
        self._own: OwnAuthority | None = None
        self._given: Authority | None = None
        if authority is not None:
            from holdfast.secrets import own

            if isinstance(authority, own.OwnAuthority):
                self._own = authority
            else:
                self._given = authority
        self._clock = clock
        self._repositories = repositories
        self._looked_at: dict[PodSecrets, _Looked] = {}
        self._history = History(store) if store else None
        self._marks = Marks(store) if store else None
        self._mask = Mask()
        for access in repositories.values():
            self._mask.add_repository(access.environment)

    def masked(self, text: str) -> str:
        """Return a message without the values of the secrets that were read so far."""
        return self._mask.message(text)

    @cached_property
    def _transfer_keys(self) -> TransferKeys:
        from holdfast.secrets.transfer_keys import TransferKeys

        return TransferKeys()

    @property
    def _authority(self) -> Authority | None:
        return self._own.in_force if self._own else self._given

    def roots(self) -> str:
        """Return whom tasks with certificates trust, in PEM form; "" without an authority."""
        authority = self._authority
        return authority.roots_pem.decode() if authority is not None else ""

    def rotate(self, signer: str, store: Callable[[Mapping[str, Any]], None]) -> None:
        """Continue the replacement of the scheduler's own authority, if it still signs.

        The new state is stored with `store` before it is used.
        """
        if self._own is None or self._own.in_force.signer.id != signer:
            return
        advanced = self._own.advanced(self._clock())
        store(advanced.to_record())
        self._own = advanced

    def shortage(self, needs: SecretNeeds, now: float) -> Shortage:
        """Return what is missing, and which secrets have changed. `now` is the core's time."""
        known = self._looked_at
        self._looked_at = {each: self._look(each, known.get(each)) for each in needs.secrets}
        lacking = {each: looked.why for each, looked in self._looked_at.items() if looked.why}
        if self._history and self._looked_at != known:
            self._history.look({each.secret for pod in needs.secrets for each in pod.secrets}, now)
        versions = self._history.changed if self._history else {}
        marks = self._marks.look(needs.watched, now) if self._marks else {}
        keys = self.keyring.look(needs.key_secrets, now)
        faults = {each: tool_folder_fault(*each, self._repositories) for each in needs.tool_folders}
        tools = {each: why for each, why in faults.items() if why}
        found = Shortage(lacking, versions=versions, marks=marks, keys=keys, tool_folders=tools)
        if not needs.certificates:
            return found
        signer = self._authority.signer if self._authority else None
        return replace(found, certificates=self._no_certificates(), signer=signer)

    def _look(self, wanted: PodSecrets, known: _Looked | None) -> _Looked:
        """Build the secrets of a pod as for a launch, unless nothing changed since `known`."""
        if self._store is None:
            return _Looked((), NO_OWN_SECRETS if wanted.is_task_specific else "")
        stamps: list[object] = []
        for secret in wanted.secrets:
            try:
                stamps.append(self._store.stamp(secret.secret))
            except Unavailable as error:
                stamps.append(str(error))
        if known is not None and known.stamps == stamps:
            return known
        try:
            self._handed(wanted.for_executor(), wanted.has_image)
        except Unavailable as error:
            return _Looked(stamps, str(error))
        return _Looked(stamps, "")

    def _no_certificates(self) -> str:
        """Return why no certificate can be issued; "" if it can."""
        if self._authority is None:
            return NO_AUTHORITY
        signer, now = self._authority.chain[0], self._clock()
        fault = ""
        if signer.not_valid_after_utc <= now:
            fault = f"expired on {signer.not_valid_after_utc:%Y-%m-%d}"
        elif signer.not_valid_before_utc > now:
            fault = f"is not valid before {signer.not_valid_before_utc:%Y-%m-%d %R} UTC"
        return f"the certificate authority {fault}; give the scheduler a valid one" if fault else ""

    def filled(self, operations: Sequence[Mapping[str, Any]]) -> tuple[Mapping[str, Any], ...]:
        """Return the operations of an ACCEPT with all secrets filled in. Raises Unavailable."""
        return tuple(
            self._filled_launch(operation) if operation["type"] == "LAUNCH" else operation
            for operation in operations
        )

    def _filled_launch(self, operation: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return a LAUNCH, which has tasks of one instance, with all secrets filled in.

        Certificates of the same name get the same key. The tasks share those files, and one may
        read the certificate before the next task's start replaces the files, and the key after it.
        """
        task_keys: dict[str, RSAPrivateKey] = {}
        infos = [self._filled(info, task_keys) for info in operation["launch"]["task_infos"]]
        return {**operation, "launch": {"task_infos": infos}}

    def _filled(
        self, info: Mapping[str, Any], task_keys: dict[str, RSAPrivateKey]
    ) -> Mapping[str, Any]:
        if isinstance(info["data"], Complete):
            return info
        launch = TaskLaunch.decode(info["data"])
        if launch.encryption:
            launch = launch._replace(encryption=tuple(map(self.keyring.filled, launch.encryption)))
            info = {**info, "data": launch.encode()}
        if launch.transfer is not None:
            keys = Secret("move", ENV_KEYS, content=self._transfer_keys.of(launch.transfer))
            login = self._handed(launch.secrets, text=True)
            return {**info, "data": launch._replace(secrets=(keys, *login)).encode()}
        if not (launch.secrets or launch.certificates or launch.repository):
            return info
        folders = [each for each in launch.secrets if each.path.startswith(TOOL_FOLDER)]
        stored = [each for each in launch.secrets if each not in folders]
        secrets = (
            *self._handed(stored, launch.container is not None),
            *(self._tool_folder(each, info) for each in folders),
            *self._certificates(launch, task_keys),
            *self._repository(launch.repository, info),
        )
        filled = launch._replace(secrets=secrets, certificates=(), repository="")
        return {**info, "data": filled.encode()}

    def _handed(self, secrets: Sequence[Secret], text: bool) -> list[Secret]:
        """Return the secrets of a task with their values; `text`: variables must be text.

        Raises Unavailable, which lists everything that would keep the task from starting.
        """
        found: list[Secret] = []
        faults: dict[str, None] = {}
        for secret in secrets:
            try:
                found += self._values(secret, text)
            except Unavailable as error:
                faults[str(error)] = None
        size = sum(len(each.variable) + len(each.content or b"") for each in found if each.variable)
        if size > MOST_IN_VARIABLES:
            faults[
                f"for secrets: the variables of one pod have {size} bytes together, but a "
                f"program can start with at most {MOST_IN_VARIABLES}; set `file` for the large "
                "ones in svc.yml"
            ] = None
        if faults:
            raise Unavailable("; ".join(faults))
        return found

    def _values(self, secret: Secret, text: bool) -> Iterator[Secret]:
        """Return the value for the file and for the variable, which has no newline at its end (as
        with `$(cat)`).
        """
        if self._store is None:
            raise Unavailable(
                f"for secret {secret.path}: the running executor does not support references to "
                "secrets; restart or replace the pod instance"
            )
        try:
            content = self._store.read(secret.path)
        except Unavailable as error:
            raise Unavailable(f"for secret {secret.path}: {error}") from error
        self._mask.add(content)
        if self._marks:
            self._marks.handed_out(secret.path, content)
        if secret.file:
            yield secret._replace(variable="", content=content)
        if not secret.variable:
            return
        content = content.removesuffix(b"\n")
        fault = ""
        if b"\0" in content and (encoding := encoding_of(content)) != "utf-8":
            fault = f"is {encoding[:6].upper()}, but a variable needs it saved as UTF-8"
        elif b"\0" in content:
            fault = "contains a zero byte, which a variable cannot"
        elif len(secret.variable) + 1 + len(content) > LONGEST_TEXT:
            fault = (
                f"has {len(content)} bytes, but a variable on Linux can have at most {LONGEST_TEXT}"
                " with its name"
            )
        elif text and not _is_text(content):
            fault = "is not UTF-8, which variables of a pod with an image must be"
        if fault:
            raise Unavailable(
                f"for secret {secret.path}: it {fault}. Correct the secret, or set `file` in "
                f"svc.yml instead of the variable {secret.variable}"
            )
        yield secret._replace(file="", content=content)

    def _repository(self, name: str, info: Mapping[str, Any]) -> Iterator[Secret]:
        """Yield where a task backs up to, with the credentials; nothing if it does not."""
        if not name:
            return
        service = parse_labels(info["labels"])["service"]
        allowed = {known: access.services for known, access in self._repositories.items()}
        if why := repository_fault(name, service, allowed):
            raise Unavailable(f"for a backup: {why}")
        access = self._repositories[name]
        self._mask.add_repository(access.environment)  # its env-file may have changed
        yield Secret(name, REPOSITORY, content=access.told)

    def _tool_folder(self, secret: Secret, info: Mapping[str, Any]) -> Secret:
        name, _, owner = secret.path.removeprefix(TOOL_FOLDER).rpartition("/")
        service = parse_labels(info["labels"])["service"]
        if why := tool_folder_fault(service, name, self._repositories):
            raise Unavailable(f"for a tool folder: {why}")
        environment = self._repositories[name].environment
        content = tool_folder.described(environment, owner).encode()
        self._mask.add_repository(environment)
        self._mask.add(content)
        return secret._replace(content=content)

    def _certificates(
        self, launch: TaskLaunch, task_keys: dict[str, RSAPrivateKey]
    ) -> Iterator[Secret]:
        """Yield the files of a task's certificates. New keys are added to `task_keys`, by name."""
        for wanted in launch.certificates:
            reason = self._no_certificates()
            if self._authority is None or reason:
                raise Unavailable(f"for a certificate: {reason}")
            try:
                issued = self._authority.issue(wanted, task_keys.get(wanted.name))
            except ValueError as error:  # for example, an invalid name
                raise Unavailable(f"for certificate {wanted.name}: {error}") from error
            task_keys[wanted.name] = issued.key
            from holdfast.secrets import forms

            yield from forms.files(wanted, issued, self._authority)
