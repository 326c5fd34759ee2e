"""Provides a task's secrets: as variables, and as files that only its user can read."""

from __future__ import annotations

import contextlib
import json
import os
import stat
from collections.abc import Callable, Iterable, Mapping

from holdfast_executor import safe_files
from holdfast_executor.contract import ENV_SECRET_FILES, ENV_SECRET_VARIABLES, masking
from holdfast_executor.contract.confidential import Secret
from holdfast_executor.contract.launch import ContractError, TaskLaunch
from holdfast_executor.templates import ConfigError, inside
from holdfast_executor.volumes.paths import Volumes

MODE = 0o600
MOST_BYTES = 1 << 20
"""How much of a secret file of the agent is masked."""


class SecretFileError(Exception):
    """A secret cannot be written; the text names the file, but never contains the value."""


def check(launch: TaskLaunch) -> None:
    """Raise ContractError if a value is missing."""
    lacking = [secret.path for secret in launch.secrets if secret.content is None]
    lacking += [f"certificate {certificate.name}" for certificate in launch.certificates]
    if lacking:
        raise ContractError(f"the scheduler sent no value for {', '.join(lacking)}")


def variables(own: Mapping[str, str], secrets: Iterable[Secret]) -> dict[str, str]:
    """Return the variables with secrets, and one with all their names, so that their values are not
    printed.

    `own` are the executor's variables, which may contain secrets from the agent.
    """
    found = {s.variable: os.fsdecode(s.content or b"") for s in secrets if s.variable}
    names = {*own.get(ENV_SECRET_VARIABLES, "").split(","), *found} - {""}
    return {**found, ENV_SECRET_VARIABLES: ",".join(sorted(names))} if names else found


def mask(launch: TaskLaunch, own: Mapping[str, str], sandbox: str, volumes: Volumes) -> None:
    """Keep the task's secrets out of all reports. `own` are the executor's variables."""
    for secret in launch.secrets:
        content = secret.content or b""
        if secret.variable == masking.ENV_REPOSITORY:
            # A secret of svc.yml can have this name too, with any content.
            with contextlib.suppress(ValueError, LookupError, TypeError, AttributeError):
                masking.known.add_repository(json.loads(content)["environment"])
                continue
        masking.known.add(content)
    masking.known.add_variables(launch.environment)
    for name in own.get(ENV_SECRET_VARIABLES, "").split(","):
        masking.known.add(os.fsencode(own.get(name, "")))
    for file in filter(None, own.get(ENV_SECRET_FILES, "").split(",")):
        with contextlib.suppress(OSError):  # `check_agent` reports a missing file
            masking.known.add(safe_files.read(os.path.join(sandbox, file), volumes, MOST_BYTES))


def check_agent(sandbox: str, environment: Mapping[str, str]) -> None:
    """Raise SecretFileError if the agent did not provide the secrets that it got references to.

    An agent without the necessary isolators silently starts the executor without them.
    """
    names = environment.get(ENV_SECRET_VARIABLES, "").split(",")
    lacking = [f"variable {name}" for name in names if name and name not in environment]
    files = environment.get(ENV_SECRET_FILES, "").split(",")
    lacking += [
        f"file {file}" for file in files if file and not os.path.exists(os.path.join(sandbox, file))
    ]
    if lacking:
        raise SecretFileError(
            f"the agent did not provide these secrets: {', '.join(lacking)}. It needs "
            "volume/secret in its --isolation, and a --secret_resolver that resolves references"
        )


def write(sandbox: str, secrets: Iterable[Secret], volumes: Volumes) -> None:
    """Write each secret that has a file, completely or not at all. Raises SecretFileError.

    Never to a volume, where it would remain after its task has ended.
    """
    for secret in secrets:
        if not secret.file or secret.content is None:
            continue
        try:
            path = inside(sandbox, secret.file, f"secret {secret.path}")
            volume = volumes.holding(os.path.dirname(path))
            if volume is not None:
                raise ConfigError(f"it would be on volume {volume}, and remain there")
            above, name = os.path.split(path)
            with safe_files.located(f"{above}/", volumes) as (folder, _):
                _write(folder, name, secret.content)
        except (ConfigError, OSError) as error:
            problem = safe_files.write_problem(secret.file, error)
            raise SecretFileError(f"secret {secret.path}: {problem}") from None


def _write(folder: int, name: str, content: bytes) -> None:
    partial = f"{name}.{os.getpid()}.new"
    with contextlib.suppress(FileNotFoundError):
        os.unlink(partial, dir_fd=folder)
    opened = os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL, MODE, dir_fd=folder)
    with open(opened, "wb") as stream:
        stream.write(content)
        with contextlib.suppress(FileNotFoundError):
            former = os.lstat(name, dir_fd=folder)
            if os.geteuid() == 0 and former.st_uid != 0 and stat.S_ISREG(former.st_mode):
                os.fchown(opened, former.st_uid, former.st_gid)  # a running task reads it
                os.fchmod(opened, MODE | former.st_mode & stat.S_IRGRP)
    os.replace(partial, name, src_dir_fd=folder, dst_dir_fd=folder)


def remove(
    sandbox: str, files: Iterable[str], volumes: Volumes, log: Callable[[str], None]
) -> None:
    """Delete the files, because the agent keeps the sandbox long after its tasks have ended.

    They can be anywhere in the sandbox, because `bootstrap` writes to its current folder. Files of
    that name on a volume are kept: they are not secrets, or belong there.
    """
    endings = tuple(os.path.join(os.sep, os.path.normpath(file)) for file in files)
    if not endings:
        return
    for folder, names, found, opened in os.fwalk(sandbox):
        inner = os.path.relpath(folder, sandbox)
        names[:] = [
            name for name in names if os.path.normpath(f"{inner}/{name}") not in volumes.paths
        ]
        for name in found:
            path = os.path.join(folder, name)
            if not path.endswith(endings):
                continue
            try:
                os.unlink(name, dir_fd=opened)
            except OSError as error:
                log(
                    f"{path} may contain a secret, but cannot be deleted from the sandbox: "
                    f"{error.strerror}"
                )
