"""`holdfast storage`: sets up storage classes for the scheduler, and their driver on agents."""

import json
import subprocess
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

import click

from holdfast.agent.ceph import names
from holdfast_cli import confirmation
from holdfast_cli.errors import Failure, Invalid, NotFound, Refused

if TYPE_CHECKING:
    from holdfast_cli.client.connection import Connection

CONF_ENDPOINT = "ceph.conf"
FILE = click.Path(exists=True, dir_okay=False, path_type=Path)

_AS_BEFORE = f"Default: the one that the class has, or {names.DEFAULT}."


def _if_given(context: click.Context, option: click.Parameter, value: str) -> str | None:
    """The default is for a new class. One that exists keeps what it has."""
    source = context.get_parameter_source(option.name or "")
    return None if source is click.core.ParameterSource.DEFAULT else value


_user = click.option(
    "--user", default=names.DEFAULT, callback=_if_given, help=f"User of Ceph. {_AS_BEFORE}"
)
_pool = click.option(
    "--pool", default=names.DEFAULT, callback=_if_given, help=f"Pool of the class. {_AS_BEFORE}"
)
_keyring = click.option("--keyring", type=FILE, help="Keyring with the key of that user.")
_folder = click.option(
    "--folder",
    default="/usr/local/bin",
    show_default=True,
    metavar="FOLDER",
    help="Directory of dvdcli. It must be in the PATH of the Mesos agent.",
)
_agent_pid = click.option(
    "--agent-pid", type=int, help="Process id of the Mesos agent, if it is not `mesos-agent`."
)


@click.group()
def storage() -> None:
    """Set up storage classes for replicated volumes."""


@storage.command()
@click.argument("name")
@click.option(
    "--file",
    type=click.Path(dir_okay=False, path_type=Path),
    required=True,
    help="The scheduler's file of --storage. It is created if it does not exist.",
)
@click.option("--conf", type=FILE, help="The cluster's ceph.conf. Default: that of the service.")
@_keyring
@click.option("--secret", type=FILE, help="Instead of --keyring: the service's secret `client`.")
@_user
@_pool
@click.option(
    "--service",
    "services",
    multiple=True,
    metavar="NAME",
    help="With --multi: this service may use the class; repeatable. '*' stands for all.",
)
@click.option("--renew", is_flag=True, help="If the class exists, renew its conf and its key.")
@click.pass_obj
def add(
    api: Connection,
    name: str,
    file: Path,
    conf: Path | None,
    keyring: Path | None,
    secret: Path | None,
    user: str | None,
    pool: str | None,
    services: tuple[str, ...],
    renew: bool,
) -> None:
    """Add the storage class NAME to the scheduler's file. The scheduler needs no restart.

    Without --conf it leads to the ready-made service `ceph` at --url.
    """
    from holdfast.agent.ceph.files import KEY_CHANGED, keyring_with, only_key_of, user_for
    from holdfast.inputs.limits import SETTINGS
    from holdfast.inputs.problems import InputError
    from holdfast.inputs.text import read_text
    from holdfast.storage import adding
    from holdfast.storage.classes import BadClasses

    if (keyring is None) == (secret is None):
        raise click.UsageError("expected either --keyring or --secret")
    user = user and user.removeprefix("client.")
    for each, form in ((name, names.CLASS_NAME), (user, names.CEPH_NAME), (pool, names.CEPH_NAME)):
        if each is not None and not form.fullmatch(each):
            raise click.UsageError(f"{each!r} is no name: expected {names.ALLOWED}")
    try:
        text = read_text(keyring or secret or Path(), SETTINGS)
        former = adding.class_in(file, name)
        user = user_for(user, former.user if former and keyring else None, text)
        try:
            key = (
                keyring_with(user, adding.key_of_secret(text))
                if secret
                else only_key_of(user, text)
            )
        except ValueError as error:
            raise Invalid(f"{keyring} {error}.") from None
        settings = read_text(conf, SETTINGS) if conf else _conf_of_service(api)
        added, has_changed = adding.add_class(
            file,
            name,
            conf=settings,
            keyring=key,
            user=user,
            pool=pool or names.DEFAULT,
            services=services,
            renew=renew,
        )
    except (BadClasses, InputError) as error:
        raise Invalid(str(error)) from None
    except adding.NotAdded as error:
        raise Refused(f"Nothing was changed: {error}") from None
    except OSError as error:
        raise Failure(f"Cannot write beside {file}: {error.strerror}.") from None
    click.echo(
        f"{file} has the storage class {name}. Copy {added.conf} and {added.keyring} to each agent,"
        f" and type there as root:\n\n    holdfast storage install {name} --conf {name}.conf"
        f" --keyring {name}.keyring --user {user} --pool {added.pool}"
    )
    if added.user != user:
        click.echo(
            f"\nThe class still has the user {added.user}. When all agents have the new key, write"
            f" `user: {user}` in {file}, and restart the instances with volumes of this class."
        )
    elif has_changed:
        click.echo(f"\n{KEY_CHANGED}")
    if former is not None and former.conf != added.conf:
        click.echo("\nRestart the scheduler: systemd passes it the files only at its start.")
    if pool not in (None, added.pool):
        click.echo(
            f"Warning: --renew has not changed the pool, which is {added.pool}. If the class has no"
            f" volumes, write `pool: {pool}` below `{name}:` in {file}.",
            err=True,
        )
    if (asked := {each.strip().strip("/") for each in services}) and asked != added.services:
        click.echo(
            "Warning: --renew has not changed who may use the class. To allow these services and no"
            f" others, write `services: {json.dumps(services)}` below `{name}:` in {file}.",
            err=True,
        )


def _conf_of_service(api: Connection) -> str:
    if CONF_ENDPOINT not in api.get("endpoints").data:
        raise NotFound(
            f"The service at {api.url} has no endpoint {CONF_ENDPOINT}. Give the URL of the"
            " ready-made service `ceph`, or --conf."
        )
    return f"{api.get('endpoints', CONF_ENDPOINT).data.strip()}\n"


@storage.command()
@click.argument("name", required=False)
@click.option("--conf", type=FILE, help="The cluster's ceph.conf.")
@_keyring
@_user
@_pool
@_folder
@_agent_pid
def install(name: str | None, **options: object) -> None:
    """Install the volume driver on this agent, with the key of the class NAME, and check it.

    Needs root. Without NAME, only renew the driver. Mounted volumes are not disturbed.
    """
    if len({each is None for each in (name, options["conf"], options["keyring"])}) > 1:
        raise click.UsageError("NAME, --conf and --keyring must be given together")
    _run_program("install", options, *(() if name is None else ("--", name)))


@storage.command()
@_folder
@_agent_pid
def check(**options: object) -> None:
    """Check whether this agent can attach replicated volumes. Needs root."""
    _run_program("check", options)


@storage.command()
@click.argument("name")
@click.argument("image")
@confirmation.options("IMAGE. You give up all that only the previous image has")
@confirmation.yes_option
def accept(name: str, image: str, yes: bool) -> None:
    """Use IMAGE, which was imported under the name of a volume of the class NAME, as that volume.

    Needs root, on an agent. An instance that still runs on the previous image is cut off from it.
    """
    confirmation.check(image)
    flags = {"--yes": yes or confirmation.given(), "--dry-run": confirmation.is_dry_run()}
    _run_program("accept", {}, *filter(flags.get, flags), "--", name, image)


@storage.command()
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
def driver(file: Path) -> None:
    """Write the volume driver to FILE, for agents that do not have `holdfast`.

    There `FILE install`, `FILE check` and `FILE accept` work like these commands here.
    """
    from holdfast import programs

    try:
        programs.storage().write(file)
    except OSError as error:
        raise Failure(f"Cannot write {file}: {error.strerror}.") from None
    click.echo(f"Wrote the driver to {file}.")


def _run_program(command: str, options: dict[str, object], *more: str) -> None:
    from holdfast import programs

    flags = [f"--{k.replace('_', '-')}={v}" for k, v in options.items() if v is not None]
    with tempfile.TemporaryDirectory(prefix="holdfast-") as folder:
        file = programs.storage().write(Path(folder, "dvdcli"))
        try:
            code = subprocess.call([programs.CEPH_PYTHON, "-I", file, command, *flags, *more])
        except OSError as error:
            raise Failure(
                f"Cannot run {programs.CEPH_PYTHON}: {error.strerror}."
                " Install the package ceph-common."
            ) from None
    raise click.exceptions.Exit(code)
