"""Reads the scheduler's options for Mesos: credentials and TLS."""

import ssl
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

import click

from holdfast.inputs.passwords import read_password
from holdfast.inputs.pem import check_pem
from holdfast.inputs.problems import InputError
from holdfast.inputs.units import SECONDS
from holdfast.mesos.access import Access
from holdfast.mesos.service_account import (
    Credential,
    CredentialError,
    ServiceAccount,
    parse_credential,
)

ACCOUNT_VARIABLE = "DCOS_SERVICE_ACCOUNT_CREDENTIAL"
"""The variable with a service account: a file, or its content, as in dcos-commons
(SchedulerConfig).
"""
RENEW_VARIABLE = "AUTH_TOKEN_REFRESH_THRESHOLD_S"
RENEW_SECONDS = "30"

F = TypeVar("F", bound=Callable[..., Any])
_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)


class MesosSettingsError(Exception):
    """An option is invalid; the text contains no secret. No connection was made."""


@dataclass(frozen=True, slots=True)
class MesosSettings:
    """The options of the command line."""

    principal_secret_file: Path | None
    master_ca: Path | None
    agent_auth_file: Path | None = None
    ignore_framework: tuple[str, ...] = ()
    service_account_file: Path | None = None

    @staticmethod
    def options(command: F) -> F:
        """Add an option for each setting to the command."""
        command = click.option(
            "--ignore-framework",
            metavar="ID",
            multiple=True,
            help="Ignore this framework and register a new one; repeatable.",
        )(command)
        command = click.option(
            "--master-ca",
            type=_FILE,
            help="Use TLS for Mesos. PEM of the authority that signed for masters and agents.",
        )(command)
        command = click.option(
            "--agent-auth-file",
            type=_FILE,
            help=(
                "PRINCIPAL:SECRET to read agents' settings, if they require it. Not the"
                " framework's."
            ),
        )(command)
        command = click.option(
            "--service-account-file",
            type=_FILE,
            help="The DC/OS service account of scheduler.principal, as JSON.",
        )(command)
        return click.option(
            "--principal-secret-file",
            type=_FILE,
            help="Secret of scheduler.principal, if the master requires authentication.",
        )(command)

    def access(self, principal: str, environment: Mapping[str, str]) -> Access:
        """Return the credentials for masters. Raises MesosSettingsError."""
        source = "--service-account-file" if self.service_account_file else ACCOUNT_VARIABLE
        account = str(self.service_account_file or environment.get(ACCOUNT_VARIABLE, "").strip())
        verify = self._verify()
        tls = self.master_ca is not None
        if account:
            if self.principal_secret_file:
                raise MesosSettingsError(
                    f"give either --principal-secret-file or {source}, not both"
                )
            signed_in = _signed_in(_account(source, account, principal), verify, environment)
            return Access(verify=verify, tls=tls, account=signed_in)
        if self.principal_secret_file is None:
            return Access(verify=verify, tls=tls)
        secret = _text(self.principal_secret_file)
        if not secret:
            raise MesosSettingsError(
                f"{self.principal_secret_file}: expected a secret, but the file is empty"
            )
        return Access(principal, secret, verify, tls=tls)

    def agent_access(self, environment: Mapping[str, str]) -> Access:
        """Return the credentials for agents, whose options are read: the operator's, or none.

        Never those of the framework. Raises MesosSettingsError.
        """
        verify, file = self._verify(), self.agent_auth_file
        if file is None:
            return Access(verify=verify)
        text = _text(file)
        if text.startswith("{"):
            account = _credential(str(file), text)
            return Access(verify=verify, account=_signed_in(account, verify, environment))
        principal, _, secret = text.partition(":")
        if not principal or not secret:
            raise MesosSettingsError(f"{file}: expected PRINCIPAL:SECRET or a service account")
        return Access(principal, secret, verify)

    def _verify(self) -> bool | str:
        if self.master_ca is None:
            return True
        try:
            check_pem(self.master_ca)
            ssl.create_default_context(cafile=self.master_ca)
        except InputError as error:
            raise MesosSettingsError(str(error)) from error
        except OSError as error:  # includes ssl.SSLError
            raise MesosSettingsError(
                f"{self.master_ca}: expected PEM certificates for TLS: {error}"
            ) from error
        return str(self.master_ca)


def _account(where: str, text: str, principal: str) -> Credential:
    if not text.startswith("{"):
        where, text = f"{text} ({where})", _text(Path(text))
    credential = _credential(where, text)
    if credential.uid != principal:
        raise MesosSettingsError(
            f"{where}: belongs to {credential.uid!r}, but scheduler.principal is {principal!r}. "
            "Mesos requires the same name. A service with volumes must keep the principal that "
            "reserved them, so use its credentials"
        )
    return credential


def _credential(where: str, text: str) -> Credential:
    try:
        return parse_credential(text)
    except CredentialError as error:
        raise MesosSettingsError(f"{where}: {error}") from error


def _signed_in(
    credential: Credential, verify: bool | str, environment: Mapping[str, str]
) -> ServiceAccount:
    seconds = SECONDS.bare(environment.get(RENEW_VARIABLE, "").strip() or RENEW_SECONDS)
    if not seconds.isdecimal():
        raise MesosSettingsError(f"{RENEW_VARIABLE}: expected whole seconds, found {seconds!r}")
    return ServiceAccount(credential, verify=verify, renew_before=float(seconds))


def _text(file: Path) -> str:
    """Return a secret, or the JSON of a service account."""
    try:
        return read_password(file)
    except InputError as error:
        raise MesosSettingsError(str(error)) from error
