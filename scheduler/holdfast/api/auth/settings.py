"""Reads the scheduler's options for the API: credentials and TLS."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

import click
import structlog

from holdfast.api.auth.credentials_file import CredentialsFile

F = TypeVar("F", bound=Callable[..., Any])
_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)
log = structlog.get_logger("holdfast")


@dataclass(frozen=True, slots=True)
class ApiSettings:
    """The options of the command line."""

    api_credentials: Path | None
    api_tls_cert: Path | None
    api_tls_key: Path | None
    api_name: tuple[str, ...] = ()

    @staticmethod
    def options(command: F) -> F:
        """Add an option for each setting to the command."""
        for name, text in (
            ("credentials", "Who may use the API; default: everybody."),
            ("tls-key", "PEM key of that certificate."),
            ("tls-cert", "PEM certificate of the API, with its chain."),
        ):
            command = click.option(f"--api-{name}", type=_FILE, help=text)(command)
        return click.option(
            "--api-name",
            metavar="NAME",
            multiple=True,
            help="Another host name the API is asked by, as of a proxy; may be repeated.",
        )(command)

    @property
    def tls(self) -> tuple[Path, Path] | None:
        """Return the certificate and key of the API."""
        cert, key = self.api_tls_cert, self.api_tls_key
        return (cert, key) if cert and key else None

    def credentials(self) -> CredentialsFile | None:
        """Return who may use the API (None: everybody), and log warnings about missing protection.

        Raises BadCredentials.
        """
        if self.api_credentials is None:
            log.warning(
                "The API is unauthenticated: anyone who reaches it can do anything. Set"
                " --api-credentials"
            )
            return None
        if self.tls is None:
            log.warning(
                "The API has no TLS: others on the network can read passwords and tokens. Set"
                " --api-tls-cert and --api-tls-key"
            )
        return CredentialsFile(self.api_credentials)
