"""Makes the connection to the scheduler from the global options, variables and contexts."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import click
from click.core import ParameterSource

from holdfast import local_clusters
from holdfast_cli.client.connection import (
    DEFAULT_URL,
    Access,
    Connection,
    access_for,
    authorization,
)
from holdfast_cli.contexts import store
from holdfast_cli.contexts.store import Saved
from holdfast_cli.display import addressing, output
from holdfast_cli.earlier_releases.schedulers import AnyRelease
from holdfast_cli.errors import Failure

CREDENTIALS = ("token", "token_file", "user")
SUGGEST_COMMANDS = ("status", "health", "conditions", "explain", "recover", "uninstall")
FOR_ALL_SERVICES = ("maintenance", "agents", "orphans", "dns", "compliance", "version")
"""Commands that ignore a default service: a machine is not drained while others still use it."""


def connection_of(root: click.Context) -> Connection:
    """Return the scheduler or service that the command is for. Raises click.ClickException."""
    service = root.params["service"]
    if (name := context_of(root)) is not None:
        saved = store.load(name)
        api = scheduler_of(root, name, saved)
        root.meta[addressing.DEFAULT_SERVICE] = saved.service
        if service is None and root.invoked_subcommand not in FOR_ALL_SERVICES:
            service = saved.service or None
    else:
        api = AnyRelease(root.params["url"], _of_url(root, root.params["url"]))
    return api if service is None else api.named(service)


def scheduler_of(root: click.Context, name: str, saved: Saved) -> Connection:
    """Return the scheduler of a context."""
    url, *standbys = saved.urls.split()
    return AnyRelease(url, _of_context(root, name, saved), standbys)


@contextmanager
def reminding_of_options(root: click.Context, reminder: str) -> Iterator[None]:
    """Surround a command. If it suggests commands, remind the user how `dcos` spells them."""
    try:
        yield
    except Failure as error:
        root.meta[output.SUGGESTED] = output.suggests_command(error.message)
        raise
    finally:
        suggests = root.meta.get(output.SUGGESTED, root.invoked_subcommand in SUGGEST_COMMANDS)
        if suggests:
            click.echo(reminder, err=True)


def context_of(root: click.Context) -> str | None:
    """Return the context to use. An option wins over a variable, and else a URL over a context."""
    name: str | None = root.params.get("context_name")
    if is_typed(root, "context_name") and not is_typed(root, "url"):
        return name
    return None if _has_url(root) else name or store.current()


def names_scheduler(root: click.Context) -> bool:
    """Return whether the user has chosen a scheduler, by a URL or by a context."""
    return _has_url(root) or context_of(root) is not None


def overriding_variable() -> str | None:
    """Return the variable because of which commands do not use the current context."""
    return next((n for n in ("HOLDFAST_URL", "HOLDFAST_CONTEXT") if os.environ.get(n)), None)


def _of_context(root: click.Context, name: str, saved: Saved) -> Access:
    """Options replace the credentials of a context. Variables only fill in for missing ones."""
    # Beside HOLDFAST_URL, the variables are meant for that scheduler.
    fills_in = not (saved.token or saved.token_file or saved.user or os.environ.get("HOLDFAST_URL"))
    typed = [key for key in CREDENTIALS if is_typed(root, key)]
    if typed or fills_in:
        saved = replace(saved, **_given_credentials(root))
    if is_typed(root, "ca") or not saved.ca:
        saved = replace(saved, ca=root.params["ca"] or "")
    # The token of `dcos` is used only if all schedulers are below the URL of its cluster.
    urls = saved.urls.split()
    outside = (url for url in urls if not authorization(None, None, os.environ, url))
    return replace(
        _access(next(outside, urls[0]), saved),
        only_for=urls,
        elsewhere=f"The context is {name}: see `holdfast context list`.",
        login=f"Check the credentials of the context {name}: see `holdfast context add --help`.",
    )


def _of_url(root: click.Context, url: str) -> Access:
    """Without credentials, use those of the playground or current context that has this URL."""
    given, ca = _given_credentials(root), root.params["ca"]
    if ca and url.startswith("https:"):
        check_authority(Path(ca))
    if not any(given.values()) and url != DEFAULT_URL:
        given["token"] = local_clusters.variables(url, os.environ).get("HOLDFAST_TOKEN", "")
    try:
        if not any(given.values()) and (name := root.params["context_name"] or store.current()):
            saved = store.load(name)
            if Connection(url).of_scheduler().url in saved.urls.split():
                return _of_context(root, name, saved)
    except Failure as error:
        output.warn(error.message)
    return _access(url, Saved(ca=ca or "", **given))


def _given_credentials(root: click.Context) -> dict[str, str]:
    """Return those of the option, or else those of the variables."""
    typed = [key for key in CREDENTIALS if is_typed(root, key)]
    if len(typed) > 1:
        raise click.UsageError(f"give either --{' or --'.join(typed).replace('_', '-')}")
    given = {key: root.params[key] or "" for key in typed or CREDENTIALS}
    return dict.fromkeys(CREDENTIALS, "") | given


def _access(url: str, given: Saved) -> Access:
    file, ca = given.token_file, given.ca or None
    if given.token or not file:
        return access_for(url, given.token, given.user, ca, os.environ)
    access = Access(verify=ca, login=f"Write a valid token into {file}.", token_file=file)
    if Path(file).is_fifo():  # it can be read only once
        return Access(headers=access.credentials(), verify=ca)
    return access


def _has_url(root: click.Context) -> bool:
    """Also true for `dcos holdfast`, which has no such option."""
    return root.get_parameter_source("url") is not ParameterSource.DEFAULT


def is_typed(context: click.Context, option: str) -> bool:
    """Return whether the option is on the command line, and not from a variable."""
    return context.get_parameter_source(option) is ParameterSource.COMMANDLINE


def check_authority(file: Path) -> None:
    """Raises click.UsageError unless the file has certificates."""
    from holdfast.inputs.pem import check_pem
    from holdfast.inputs.problems import InputError

    try:
        check_pem(file)
    except InputError as error:
        raise click.UsageError(f"--ca {error}") from None
