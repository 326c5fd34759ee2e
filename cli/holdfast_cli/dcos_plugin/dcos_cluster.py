"""Reads the configuration files of old `dcos` versions, which do not pass it to plugins.

Before 0.7 that is all of the attached cluster, before 1.1 the settings of the command.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from holdfast.inputs.limits import PACKAGE
from holdfast.inputs.problems import InputError
from holdfast.inputs.text import read_text
from holdfast_cli.errors import Failure

_CORE = {
    "DCOS_URL": "dcos_url",
    "DCOS_ACS_TOKEN": "dcos_acs_token",
    "DCOS_SSL_VERIFY": "ssl_verify",
}


def settings(environment: Mapping[str, str], noun: str, service: str) -> Mapping[str, str]:
    """Return the variables, with those that newer versions set for the command `noun`.

    `service` is the variable with the service's name. Raises Failure when a file is unreadable.
    """
    if environment.get("DCOS_CLI_VERSION"):
        return environment
    config = _of_attached(environment)
    found = {service: config.get(noun, {}).get("service_name")}
    if not (environment.get("DCOS_URL") or environment.get("DCOS_DCOS_URL")):
        found |= {variable: config.get("core", {}).get(key) for variable, key in _CORE.items()}
    return {
        **{name: str(value) for name, value in found.items() if value is not None},
        **{name: value for name, value in environment.items() if value},
    }


def _of_attached(environment: Mapping[str, str]) -> Mapping[str, Any]:
    """Return the settings of the named, the attached or the only cluster; else an empty mapping."""
    folder = Path(environment.get("DCOS_DIR") or Path.home() / ".dcos")
    files = sorted(folder.glob("clusters/*/dcos.toml"))
    wanted = environment.get("DCOS_CLUSTER")
    if wanted:
        for file in files:
            config = _read(file)
            if wanted in (file.parent.name, config.get("cluster", {}).get("name")):
                return config
        raise Failure(f"{folder} has no cluster {wanted!r}: `dcos cluster list` shows the names.")
    attached = [file for file in files if (file.parent / "attached").exists()] or files
    if not files:  # layout before 0.5
        attached = [Path(environment.get("DCOS_CONFIG") or folder / "dcos.toml")]
    return _read(attached[0]) if len(attached) == 1 and attached[0].exists() else {}


def _read(file: Path) -> Mapping[str, Any]:
    import tomllib

    try:
        return tomllib.loads(read_text(file, PACKAGE))
    except (InputError, ValueError, RecursionError) as error:  # TOMLDecodeError is a ValueError
        raise Failure(f"Cannot read the settings of `dcos` in {file}: {error}") from None
