"""Commands, options and keys of earlier releases, with the meaning that they had.

Help and completion do not show the old names. Each names its successor on standard error.
"""

import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import click

from holdfast_cli.client.connection import Connection, Reply, reply_of
from holdfast_cli.confirmation import F
from holdfast_cli.display import watched
from holdfast_cli.display.watch import Watched
from holdfast_cli.earlier_releases.schedulers import TooOld
from holdfast_cli.errors import NotFound, Refused
from holdfast_cli.start import definition

_EXACT = f"{__name__}.exact_keys"


def use_exact_keys(context: click.Context) -> None:
    """Print only the keys of dcos-commons: scripts for its `dcos` plugins count them."""
    context.meta[_EXACT] = True


def has_exact_keys() -> bool:
    """Return whether the running command must not add the keys of 0.1.0 to its JSON."""
    return _EXACT in click.get_current_context().meta


def pod_status(api: Connection, *pod: str) -> Reply:
    """Return the status as in dcos-commons, with the keys of 0.1.0 added."""
    reply = api.get("pod", *pod, "status", query=None if has_exact_keys() else {"details": "true"})
    if left_out := reply.data.get("left_out"):
        names = ", ".join(left_out)
        click.echo(f"Never launched, and listed only with --full: {names}", err=True)
    return reply


def configuration(api: Connection, id: str) -> Reply:
    """Return a configuration as in dcos-commons, with the keys of 0.1.0 added."""
    reply = api.get("configurations", id)
    if has_exact_keys():
        return reply
    own = api.get("definitions", id).data
    return reply_of({**reply.data, **{key: own[key] for key in own if key not in reply.data}})


def renamed(old: str, new: str, parameter: str, **settings: Any) -> Callable[[F], F]:
    """Return the option `new`, which also works under its hidden `old` name."""
    hidden = click.option(old, parameter, **settings, hidden=True, expose_value=False)
    return lambda command: click.option(new, parameter, **settings)(hidden(command))


def _tell_successor(old: str, new: str) -> None:
    click.echo(f"Note: `{old}` is from Holdfast 0.1.0. It still works; use `{new}`.", err=True)


def _given(api: Connection, svc_yml: Path, env_file: Path | None) -> definition.Given:
    """Read the file with the variables of `env_file`: none of the shell, and no stored ones."""
    return definition.given(api, svc_yml, env_file or Path(os.devnull))


def _deploy(api: Connection, svc_yml: Path, env_file: Path | None) -> Watched:
    name = _given(api, svc_yml, env_file).name
    return watched.plan(api, "deploy", "service", definition.in_path(name))


@click.command("update", hidden=True)
@definition.svc_yml_argument
@definition.env_file_option
@click.pass_obj
@watched.orders(_deploy)
def service_update(api: Connection, svc_yml: Path, env_file: Path | None) -> Reply:
    """Update a service to SVC_YML, with only the variables of --env-file.

    `holdfast update start` replaces this command.
    """
    _tell_successor("service update", "holdfast update start")
    given = _given(api, svc_yml, env_file)
    key = definition.in_path(given.name)
    try:
        api.get("multi", key)
    except NotFound as error:
        hint = "To add a new service, type `holdfast service add`."
        raise NotFound(f"{error.message} {hint}") from None
    _check_data(api, svc_yml, given.without_merge)
    return api.post("multi", key, body=given.without_merge)


def _check_data(api: Connection, svc_yml: Path, body: Mapping[str, Any]) -> None:
    """Warn of tasks that run on existing data. Raises Refused if a backup would end.

    0.1.0 ran such tasks without asking, but it had no backups.
    """
    try:
        warnings = api.post("configurations", "check", body=body).data["on_data"]
    except TooOld:
        return  # this scheduler has no backups, and no warnings
    for warning in warnings:
        if warning["path"].startswith("backups."):
            raise Refused(
                f"{warning['path']} {warning['message']}. Nothing was changed. To agree, type"
                f" `holdfast update start {svc_yml}`, which asks you."
            )
    for warning in warnings:
        click.echo(f"Warning: {warning['path']}: {warning['message']}", err=True)


def _note_without_quorum(context: click.Context, _option: click.Parameter, name: Any) -> Any:
    if name is not None and not context.resilient_parsing:
        _tell_successor("--yes-without-quorum", "--confirm POD:empty")
    return name


without_quorum_option = click.option(
    "--yes-without-quorum", metavar="NAME", hidden=True, callback=_note_without_quorum
)


def without_quorum(body: Mapping[str, Any], service: str | None) -> set[str]:
    """Return the instances that `recover --yes-without-quorum SERVICE` lets start EMPTY.

    `body` is the answer of `/v1/recover`. The option confirms nothing unless that has `dangers`,
    and never that a task has stopped writing to an external volume. Raises Refused.
    """
    if service not in (None, body["service"]):
        raise Refused(f"This is the service {body['service']}. Nothing was changed.")
    if service is None or not body.get("dangers"):
        return set()
    losses = (action["loss"] for action in body["actions"] if "loss" in action)
    return {loss["pod"] for loss in losses if not loss["may_still_write"]}
