"""Reads the scheduler's options for secrets and certificates."""

import datetime
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, TypeVar

import click
import structlog

from holdfast.core.launch.secrets import AUTHORITY_PATH, needs
from holdfast.inputs.arguments import Amount
from holdfast.inputs.characters import BYTE_ORDER_MARK
from holdfast.inputs.passwords import read_keys
from holdfast.inputs.pem import check_no_passphrase, read_pem
from holdfast.inputs.problems import InputError
from holdfast.inputs.units import DAYS
from holdfast.secrets.delivery import Delivery, RepositoryAccess
from holdfast.secrets.errors import AuthorityError
from holdfast.secrets.folder_rounds import RoundsAside
from holdfast.secrets.key_folder import KeyFolder
from holdfast.secrets.key_mirror import KeyMirror
from holdfast.secrets.keyring import Keyring
from holdfast.secrets.store import SecretStore
from holdfast.service.instance_names import service_key
from holdfast.service.model import ServiceSpec
from holdfast.state.store import Record, Store

if TYPE_CHECKING:  # they slow the start of a scheduler that has none
    from holdfast.secrets.authority import Authority
    from holdfast.secrets.own import OwnAuthority

SHARED_SECRETS_PATH = "shared-secrets"
"""The record with the paths of the secrets that many services had under release 0.1.0."""

KEY_VARIABLE = "HOLDFAST_STATE_KEY"
LEAST_KEY = 32
"""Minimum length of a state key in characters: 128 bits in hexadecimal."""
HOW = "(umask 077 && openssl rand -hex 32 > state.key)"
"""The command that creates a state key."""


log = structlog.get_logger("holdfast")

F = TypeVar("F", bound=Callable[..., Any])
_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)


class SettingsError(Exception):
    """The service cannot run with these settings; nothing was changed."""


class _FolderThatMayHang(click.Path):
    """Nothing looks at it at the start. What is wrong with it becomes a condition."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Path:
        return Path(value)


@dataclass(frozen=True, slots=True)
class SecretSettings:
    """The options of the command line, and the environment variables that can contain secrets."""

    secrets_dir: Path | None
    secret_references: bool
    state_key_file: Path | None
    tls_ca_certificate: Path | None
    tls_ca_key: Path | None
    renew_certificates: int | None = None
    volume_keys_dir: Path | None = None

    @property
    def renew_before(self) -> float | None:
        """Return how many seconds before their certificates expire instances restart; None:
        never.
        """
        return None if self.renew_certificates is None else self.renew_certificates * 86400.0

    @staticmethod
    def options(command: F) -> F:
        """Add an option for each setting to the command."""
        for decorate in (
            click.option("--tls-ca-key", type=_FILE, help="PEM key of --tls-ca-certificate."),
            click.option(
                "--tls-ca-certificate",
                type=_FILE,
                help=(
                    "PEM of the authority that signs task certificates, then of others up to the"
                    " root."
                ),
            ),
            click.option(
                "--renew-certificates",
                type=Amount(DAYS, 1, 180),
                metavar="DAYS",
                help="Restart instances so long before their certificates expire. Default: never.",
            ),
            click.option(
                "--volume-keys-dir",
                type=_FolderThatMayHang(file_okay=False),
                help="Directory for a sealed copy of each key of an encrypted volume.",
            ),
            click.option(
                "--state-key-file",
                type=_FILE,
                help="Key that encrypts the scheduler's own authority and the keys of volumes.",
            ),
            click.option(
                "--secret-references",
                is_flag=True,
                help="Let agents resolve secrets, as on DC/OS Enterprise.",
            ),
            click.option(
                "--secrets-dir",
                type=click.Path(file_okay=False, path_type=Path),
                help="Directory with the service's secrets as files.",
            ),
        ):
            command = decorate(command)
        return command

    def check(self, service: ServiceSpec, environment: Mapping[str, str]) -> None:
        """Raise SettingsError if the service needs something that is not set."""
        if self.secret_references and self.secrets_dir:
            raise SettingsError("give either --secrets-dir or --secret-references, not both")
        if (self.tls_ca_certificate is None) != (self.tls_ca_key is None):
            raise SettingsError("--tls-ca-certificate and --tls-ca-key must be set together")
        self._check_encryption(service, environment)
        if not needs([service]).certificates or self.tls_ca_key or self._keys(environment):
            return
        where = next(
            f"pods.{pod.type}.tasks.{task.name}.transport-encryption"
            for pod in service.pods
            for task in pod.tasks
            if task.transport_encryption
        )
        raise SettingsError(
            f"{where}: certificates need a certificate authority, but the scheduler has none. "
            "Nothing was changed. Either let it create one: create a key that protects it with "
            f"`{HOW}`, keep a copy, and start the scheduler with `--state-key-file state.key`. "
            "Or set yours with --tls-ca-certificate and --tls-ca-key"
        )

    def _check_encryption(self, service: ServiceSpec, environment: Mapping[str, str]) -> None:
        if "" in needs([service]).key_secrets and not self._keys(environment):
            raise SettingsError(
                "`encryption: true` needs a state key, which protects the keys of the volumes."
                f" Nothing was changed. Create one with `{HOW}`, keep a copy, and start the"
                " scheduler with `--state-key-file state.key --volume-keys-dir FOLDER`"
            )

    def keyring(
        self,
        name: str,
        stored: Mapping[str, Record],
        mirror: KeyMirror | None,
        state_keys: Sequence[str] = (),
        secrets: SecretStore | None = None,
    ) -> Keyring:
        """Return the keys of that framework, with their second places. Raises BadRecord."""
        above = self.volume_keys_dir
        folder = KeyFolder(above / service_key(name)) if above else None
        return Keyring(stored, state_keys, secrets, folder, mirror=mirror, rounds=RoundsAside())

    def delivery(
        self,
        name: str,
        stored: Mapping[str, Record],
        store: Store,
        environment: Mapping[str, str],
        many: bool = False,
        repositories: Mapping[str, RepositoryAccess] = MappingProxyType({}),
        mirror: KeyMirror | None = None,
    ) -> Delivery:
        """Return the delivery of secrets and certificates to the tasks of the services.

        With `many` services, secrets come only from files. Services that need none now may need
        them after an update. A new authority is stored before it is used. Raises SettingsError and
        the store's errors.
        """
        secrets = None
        if not self.secret_references:
            shared = stored.get(SHARED_SECRETS_PATH, {}).get("paths", ())
            secrets = SecretStore(self.secrets_dir, environment, many, shared)
        keyring = self.keyring(name, stored, mirror, self._sealing_keys(environment), secrets)
        try:
            signer = self._authority(name, stored.get(AUTHORITY_PATH), store, environment)
        except AuthorityError as error:
            raise SettingsError(
                f"{error}. Nothing was changed, and tasks keep running. Until you correct this, "
                f"no certificates can be issued{'' if self.tls_ca_key else _of_volumes(keyring)}"
            ) from error
        return Delivery(secrets, signer, repositories=repositories, keyring=keyring)

    def _sealing_keys(self, environment: Mapping[str, str]) -> list[str]:
        """Beside the operator's authority, a state key that is of no use never kept it from
        starting."""
        try:
            return _in_both_forms(self._keys(environment))
        except SettingsError as error:
            if not self.tls_ca_key:
                raise
            log.warning(f"{error}. Until then, no volume can have a key of the scheduler")
            return []

    def _authority(
        self, name: str, record: Record | None, store: Store, environment: Mapping[str, str]
    ) -> Authority | OwnAuthority | None:
        if self.tls_ca_certificate and self.tls_ca_key:
            from holdfast.secrets import authority

            try:
                texts = read_pem(self.tls_ca_certificate), read_pem(self.tls_ca_key)
                check_no_passphrase(texts[1], self.tls_ca_key)
            except InputError as error:
                raise AuthorityError(str(error)) from error
            return authority.from_pem(*texts, str(self.tls_ca_certificate))
        keys = self._keys(environment)
        if not keys:
            return None
        from holdfast.secrets.own import OwnAuthority

        if record is None:
            now = datetime.datetime.now(datetime.UTC)
            own, anew = OwnAuthority.created(name, keys[0], now), True
        else:  # the state key may just be replaced
            own, anew = OwnAuthority.from_record(name, record, _in_both_forms(keys))
        if anew:
            store.commit([(AUTHORITY_PATH, own.to_record())])
        return own

    def _keys(self, environment: Mapping[str, str]) -> list[str]:
        """Return the state keys: the current one first, then former ones."""
        if self.state_key_file is None:
            where, keys = KEY_VARIABLE, environment.get(KEY_VARIABLE, "").split()
        else:
            where = str(self.state_key_file)
            try:
                keys = read_keys(self.state_key_file)
            except InputError as error:
                raise SettingsError(str(error)) from error
            if not keys:
                raise SettingsError(f"{where}: the file is empty; create a key with `{HOW}`")
        if any(len(key) < LEAST_KEY for key in keys):
            raise SettingsError(
                f"{where}: expected keys of at least {LEAST_KEY} characters, one per line; "
                f"create one with `{HOW}`"
            )
        return keys


def _of_volumes(keyring: Keyring) -> str:
    """Return what a state key that does not open the authority means for encrypted volumes."""
    sealed, opened = keyring.counts()
    delete = f"delete the node {AUTHORITY_PATH} among the records in ZooKeeper"
    if opened:
        return f". This state key does open keys of volumes. To get a new authority, {delete}"
    if not sealed:
        return ""
    return (
        ", and no encrypted volume can be unlocked: restart no instance. If the state key is lost"
        f" for good, copy the data out of the servers that run. Then {delete}, and start with a new"
        " state key"
    )


def _in_both_forms(keys: list[str]) -> list[str]:
    """Return the keys, and then each with a byte order mark added or removed.

    That of a file is part of its first key, and editors add and drop it.
    """
    mark = BYTE_ORDER_MARK
    return [*keys, *(key[1:] if key.startswith(mark) else mark + key for key in keys)]
