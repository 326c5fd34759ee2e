"""Protects the scheduler's secrets from other users of its machine."""

import ctypes
import os
import stat
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from holdfast.inputs.env_file import read_env_file
from holdfast.inputs.problems import InputError
from holdfast.mesos.settings import ACCOUNT_VARIABLE
from holdfast.service.redact import shown_pairs

PUBLIC = frozenset(
    {"svc_yml", "api_tls_cert", "master_ca", "tls_ca_certificate"}
    | {"zookeeper_ca", "zookeeper_certificate", "playground", "runtimes"}
)
"""Options for files without secrets; all other files should be readable by the scheduler only."""

PR_SET_DUMPABLE = 4


def close_memory() -> None:
    """Hide this process's memory, environment and open files from others of its user (prctl(2)).

    A scheduler in Marathon shares its user with other tasks on the machine. This also disables core
    dumps.
    """
    ctypes.CDLL(None).prctl(PR_SET_DUMPABLE, 0, 0, 0, 0)


def refuse_password(
    context: click.Context, parameter: click.Parameter, value: str | None
) -> str | None:
    """Refuse a ZooKeeper address with a password in the arguments. A callback of options."""
    assert parameter.name
    given = context.get_parameter_source(parameter.name)
    if value and "@" in value and given is ParameterSource.COMMANDLINE:
        variable = "HOLDFAST_" + parameter.name.upper()
        raise click.BadParameter(
            "every user of this machine can read a password in the arguments. Set the address "
            f"in the variable {variable}, or use a file: --zookeeper-auth-file",
            context,
            parameter,
        )
    return value


def warnings(given: Mapping[str, Any], environment: Mapping[str, str]) -> Iterator[str]:
    """Return a warning, with the command to fix it, for each file with secrets that every user can
    read.
    """
    account = environment.get(ACCOUNT_VARIABLE, "").strip()
    files = {**given, ACCOUNT_VARIABLE: Path(account) if account[:1] not in ("", "{") else None}
    for file in readable_by_all(files):
        owned = file.stat().st_uid == os.geteuid()
        chown = "" if owned else f"chown {os.geteuid()} {file} && "
        yield (
            f"Every user of this machine can read {file}. To change that, type: {chown}chmod 600 "
            f"{file}"
        )


def readable_by_all(given: Mapping[str, Any]) -> Iterator[Path]:
    """Yield the given files with secrets that every user can read."""
    for name, path in given.items():
        if not isinstance(path, Path) or name in PUBLIC:
            continue
        if name == "env_file" and not _has_credentials(path):
            continue
        for file in (path, *path.rglob("*")) if path.is_dir() else (path,):
            if file.is_file() and _is_open(file.resolve()):
                yield file


def _has_credentials(env_file: Path) -> bool:
    """Return whether a file of variables has a login, or a name that looks like a secret."""
    if not env_file.is_file():  # a pipe can be read only once
        return False
    try:
        variables = {name: value for name, value in read_env_file(env_file).items() if value}
    except InputError:  # the start fails with this error when it reads the variables
        return False
    login = "@" in variables.get("FRAMEWORK_ZOOKEEPER", "")
    return login or shown_pairs(variables) != variables


def _is_open(file: Path) -> bool:
    reachable = all(folder.stat().st_mode & stat.S_IXOTH for folder in file.parents)
    return reachable and bool(file.stat().st_mode & stat.S_IROTH)
