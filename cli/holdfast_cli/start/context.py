"""`holdfast context`: saves schedulers with their credentials, and chooses one."""

import os
from dataclasses import replace
from pathlib import Path

import click

from holdfast_cli.client.connection import PROBE_SECONDS, Connection, reply_of, sendable
from holdfast_cli.contexts import store
from holdfast_cli.display import output
from holdfast_cli.errors import Failure, NotFound, Refused
from holdfast_cli.options import check_authority, overriding_variable, scheduler_of
from holdfast_cli.start.completion import completes_context, completes_service

_name = click.argument("name", shell_complete=completes_context)
_service = click.option(
    "-s",
    "--service",
    metavar="NAME",
    shell_complete=completes_service,
    help="The service for commands without -s. An empty NAME means none.",
)


@click.group()
@click.pass_context
def context(invoked: click.Context) -> None:
    """Save schedulers with their credentials, and choose one.

    Commands use the current context, unless you give --context, --url or HOLDFAST_URL.
    """
    if invoked.find_root().params["service"] is not None:
        raise click.UsageError("put -s after `context add` or `context use`")


@context.command()
@click.argument("name")
@click.option(
    "--url",
    "urls",
    multiple=True,
    required=True,
    metavar="URL",
    help="Address of the scheduler. Repeat it for each standby.",
)
@click.option("--token", default="", help="Bearer token to save.")
@click.option("--token-file", type=click.Path(dir_okay=False), help="File that has the token.")
@click.option("--user", default="", metavar="NAME:PASSWORD", help="User and password to save.")
@click.option("--ca", type=click.Path(exists=True), help="PEM file of the API's authority.")
@_service
@click.option("--replace", "may_replace", is_flag=True, help="Replace a context of this name.")
def add(
    name: str,
    urls: tuple[str, ...],
    token: str,
    token_file: str | None,
    user: str,
    ca: str | None,
    service: str | None,
    may_replace: bool,
) -> None:
    """Save the context NAME. If there is no current context, use this one."""
    if name == store.PLAYGROUND:
        raise Refused(f"The context {name} belongs to `holdfast run`. Choose another name.")
    if name in store.names() and not may_replace:
        raise Refused(f"The context {name} already exists. To replace it, add --replace.")
    if sum(map(bool, (token, token_file, user))) > 1:
        raise click.UsageError("give only one of --token, --token-file and --user")
    if any("/v1/service/" in url or " " in url or "," in url for url in urls):
        raise click.UsageError("give each scheduler its own --url, and name the service with -s")
    if ca:
        check_authority(Path(ca))
    saved = store.Saved(
        urls=" ".join(Connection(url).url for url in urls),
        service=service or "",
        token=token and sendable(token),
        token_file=os.path.abspath(token_file) if token_file else "",
        user=user,
        ca=os.path.abspath(ca) if ca else "",
    )
    store.save(name, saved)
    click.echo(f"Saved the context {name}. Credentials: {_credentials(saved)}.")
    if store.current() in (None, name):
        _use(name, saved)
    else:
        click.echo(f"To use it, type `holdfast context use {name}`.")


@context.command()
@_name
@_service
def use(name: str, service: str | None) -> None:
    """Make NAME the current context, and with -s change its default service."""
    saved = store.load(name)
    if service is not None:
        saved = replace(saved, service=service)
        store.save(name, saved)
    _use(name, saved)
    if service:
        _check_service(name, saved)


def _check_service(name: str, saved: store.Saved) -> None:
    """Warn of a service that the scheduler lacks. It is no error: a script may add it next."""
    try:
        api = scheduler_of(click.get_current_context().find_root(), name, saved)
        api.read_seconds = PROBE_SECONDS
        api.named(saved.service).get("version")
    except NotFound as error:
        output.warn(error.message)
    except Failure as error:
        output.warn(f"The name of the service was not checked. {error.message}")


def _use(name: str, saved: store.Saved) -> None:
    store.use(name)
    click.echo(f"The current context is {name}. Default service: {saved.service or 'none'}.")
    if variable := overriding_variable():
        output.warn(f"{variable} overrides the current context. Type `unset {variable}`.")


@context.command("list")
@output.json_option
def list_contexts(as_json: bool) -> None:
    """List the contexts, without their secrets."""
    current, found = store.current(), {name: store.load(name) for name in store.names()}
    keys = ("current", "name", "service", "credentials", "urls")
    rows = [(n == current, n, s.service, _credentials(s), s.urls.split()) for n, s in found.items()]
    if as_json:
        output.show_json(reply_of([dict(zip(keys, row, strict=True)) for row in rows]))
    elif rows:
        output.show_table(keys, [("*" if r[0] else "", *r[1:4], " ".join(r[4])) for r in rows])
    else:
        click.echo("There is no context yet. Type `holdfast context add NAME --url URL`.")


@context.command()
@_name
def remove(name: str) -> None:
    """Forget the context NAME and its credentials. Its services keep running."""
    store.remove(name)
    click.echo(f"Removed the context {name}. Current context: {store.current() or 'none'}.")


def _credentials(saved: store.Saved) -> str:
    return "token" if saved.token or saved.token_file else "password" if saved.user else "none"
