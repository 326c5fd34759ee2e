"""Reads the scheduler's options for its ZooKeeper: login and TLS."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

import click

from holdfast.inputs.passwords import read_password
from holdfast.inputs.pem import check_pem
from holdfast.inputs.problems import InputError
from holdfast.zookeeper.client import ZkTls

F = TypeVar("F", bound=Callable[..., Any])
OPEN_RECORDS = (
    "The records in ZooKeeper are unprotected: anyone who reaches it can change them, and so"
    " control what runs on the agents. Set --zookeeper-auth-file"
)
_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)


class ZkSettingsError(Exception):
    """An option is invalid; the text contains no secret. No connection was made."""


@dataclass(frozen=True, slots=True)
class ZkSettings:
    """The options of the command line. All are files, because every user can see the arguments of a
    process.
    """

    zookeeper_auth_file: Path | None
    zookeeper_ca: Path | None
    zookeeper_certificate: Path | None
    zookeeper_key: Path | None

    @staticmethod
    def options(command: F) -> F:
        """Add an option for each setting to the command."""
        for name, text in (
            ("key", "PEM key of --zookeeper-certificate."),
            (
                "certificate",
                ("PEM certificate of the scheduler, for ZooKeeper servers that require one."),
            ),
            ("ca", "Use TLS for ZooKeeper. PEM of the authority that signed for its servers."),
            ("auth-file", "File with user:password; only that user can read the records."),
        ):
            command = click.option(f"--zookeeper-{name}", type=_FILE, help=text)(command)
        return command

    def auth(self) -> str | None:
        """Return `user:password`, if set. Raises ZkSettingsError."""
        file = self.zookeeper_auth_file
        if file is None:
            return None
        try:
            text = read_password(file)
        except InputError as error:
            raise ZkSettingsError(str(error)) from error
        user, colon, password = text.partition(":")
        if not (user and colon and password) or "\n" in text:
            raise ZkSettingsError(f"{file}: expected one line with user:password")
        return text

    def tls(self) -> ZkTls | None:
        """Return the TLS settings, if set. Raises ZkSettingsError."""
        if (self.zookeeper_certificate is None) != (self.zookeeper_key is None):
            raise ZkSettingsError(
                "--zookeeper-certificate and --zookeeper-key must be set together"
            )
        if self.zookeeper_ca is None:
            if self.zookeeper_certificate is not None:
                raise ZkSettingsError("--zookeeper-certificate needs --zookeeper-ca")
            return None
        files = [self.zookeeper_ca, self.zookeeper_certificate, self.zookeeper_key]
        named = [str(file) for file in files if file]
        tls = ZkTls(*named)
        try:
            for file in filter(None, files):
                check_pem(file, is_key=file == self.zookeeper_key)
            tls.context()
        except InputError as error:
            raise ZkSettingsError(str(error)) from error
        except OSError as error:  # includes ssl.SSLError
            raise ZkSettingsError(
                f"{', '.join(named)}: expected PEM files for TLS: {error}"
            ) from error
        return tls
