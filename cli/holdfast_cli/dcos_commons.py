"""Compatibility with scripts written for the command line of dcos-commons (its folder `cli/`).

They use other names of commands and options, put options anywhere, and expect JSON from many
commands.
"""

from collections.abc import Mapping, Sequence
from typing import Any

import click

from holdfast_cli.root import split_off

_NAMES = {
    "plans": "plan",
    "pods": "pod",
    "endpoint": "endpoints",
    "configs": "config",
    "params": "parameter",
    "tasks": "task",
}

_FLAGS = {
    "-v": ("DCOS_LOG_LEVEL", "info"),
    "--verbose": ("DCOS_LOG_LEVEL", "info"),
    "--force-insecure": ("DCOS_TLS_INSECURE", "1"),
}
_NEGATIVE = ("--no-json", "--no-replace", "--no-verbose")
"""Ask for the default; ignored."""

_OTHER_CLUSTER = {
    "--custom-cluster-name": "DCOS_CLUSTER",
    "--custom-config-dir": "DCOS_DIR",
    "--custom-cluster-config": "DCOS_CONFIG",
}
_ATTACHED = (
    *("DCOS_URL", "DCOS_DCOS_URL", "DCOS_ACS_TOKEN", "DCOS_CLI_VERSION"),
    *("DCOS_TLS_INSECURE", "DCOS_TLS_CA_PATH", "DCOS_SSL_VERIFY"),
)
"""Variables in which `dcos` passes the attached cluster; cleared for another one."""


def _in_json(*commands: str) -> dict[str, Any]:
    return {command: {"as_json": True} for command in commands}


_STORED = {
    "config": _in_json("list", "target_id"),
    "state": _in_json("framework_id", "properties", "property", "refresh_cache"),
}
ANSWERS_IN_JSON: Mapping[str, Any] = {
    **_in_json("endpoints"),
    "plan": _in_json("list", "start", "stop"),
    "pod": {
        **_in_json("list", "restart", "pause", "resume"),
        "replace": {"as_json": True, "yes": True},
    },
    "debug": {"pod": _in_json("pause", "resume"), **_STORED},
    **_STORED,
}
"""Default options by command when a program reads the output and cannot answer a question.

`pod replace` does not ask there either. The scheduler itself then waits before it replaces what may
be the only copy of data.
"""


def our_name(name: str) -> str:
    """Return Holdfast's name of the command or option."""
    return _NAMES.get(name, name)


def hoisted(
    arguments: Sequence[str], service: str, root: click.Command
) -> tuple[dict[str, str], list[str]]:
    """Split off the options that work with every command, wherever they are before a `--`.

    Return them as the equivalent variables, and the other arguments. `service` is the variable with
    the service's name.
    """
    said, named = dict[str, str](), {**_OTHER_CLUSTER, "--name": service}
    options = dict.fromkeys((*_FLAGS, *_NEGATIVE), 0) | dict.fromkeys(named, 1)
    found, rest = split_off(options, root, arguments)
    if not any(words[0].startswith("--name") for words in found):
        # Scripts name the service after any command, also after one with its own --name.
        names, rest = split_off({"--name": 1}, click.Command(None), rest)
        found += names
    for words in found:
        option, equals, value = "=".join(words).partition("=")
        if words[0] in _FLAGS:
            said.update([_FLAGS[option]])
        elif option in named and equals:
            if option in _OTHER_CLUSTER:
                said = {**dict.fromkeys((*_ATTACHED, service), ""), **said}
            said[named[option]] = value
        elif words[0] not in _NEGATIVE:
            rest += words
    if rest[:1] == ["help"]:
        rest = [*rest[1:], "--help"]
    return said, rest
