"""`holdfast run`: starts a ready-made service or an image, and a playground if it needs one."""

import os
import secrets
import shlex
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory
from types import ModuleType
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import click
from click.core import ParameterSource

from holdfast.inputs.arguments import Amount
from holdfast.inputs.units import SECONDS
from holdfast.ready_made import SUMMARIES, SvcYml
from holdfast_cli.client.connection import Connection, access_for
from holdfast_cli.data.storage import CONF_ENDPOINT
from holdfast_cli.display import output, watched
from holdfast_cli.earlier_releases.schedulers import AnyRelease
from holdfast_cli.errors import Failure, Invalid, NotFound, Refused, Unreachable
from holdfast_cli.operate import preview
from holdfast_cli.start import definition, setting_options
from holdfast_cli.start.run_image import ImageOptions, WithImage, svc_yml_of

if TYPE_CHECKING:
    from holdfast.service.model import ServiceSpec

CONNECT = "connect"
"""The endpoint that tells how to connect, if a service has one."""

CEPH = "ceph"
"""The service that a playground also gets as a storage class."""

DRILLS = "DRILLS"
"""The setting that enables failure drills."""


@click.command(cls=WithImage)
@click.argument("svc_yml", metavar="[NAME]", type=SvcYml(only_names=True), required=False)
@setting_options.option
@click.option(
    "--timeout",
    type=Amount(SECONDS),
    metavar="SECONDS",
    default=900.0,
    show_default=True,
    help="Stop waiting after this time. The deployment continues.",
)
@click.pass_context
def run(
    context: click.Context,
    /,
    svc_yml: Path | None,
    options: dict[str, str],
    timeout: float,
    **of_image: Any,
) -> None:
    """Start the ready-made service NAME or a Docker image, and show how to connect.

    Without NAME and --image, list the services. With --image, the words after -- replace the
    image's CMD, and the svc.yml is saved for later updates.

    The service is added to the scheduler at --url, which must have been started with --multi.
    Without a URL, that is the one at the default address; if there is none, a playground is started
    on this machine, with its own scheduler.
    """
    has_url = context.find_root().get_parameter_source("url") is not ParameterSource.DEFAULT
    if of_image["image"] is not None:
        if svc_yml is not None:
            raise click.UsageError("give NAME or --image, not both; --name names the service")
        _run_image(context.obj, has_url, ImageOptions(**of_image), options, timeout)
        return
    if used := next((name for name, value in of_image.items() if value), None):
        raise click.UsageError(f"--{used.replace('_', '-')} needs --image")
    if svc_yml is None:
        if options:
            raise click.UsageError(
                "--option needs the NAME of a service; `holdfast run` lists them"
            )
        _list_services()
        return
    _check(svc_yml, options)
    api, folder = _framework(context.obj, has_url)
    settings = options if folder is None else _with_drills(svc_yml, options)
    given = definition.given(api, svc_yml, None, settings, as_variables=True)
    key = definition.in_path(given.name)
    if given.name in [each["service"] for each in api.get("multi").data]:
        if options:
            raise Refused(
                f"{given.name} already exists. To change it, type `holdfast --url"
                f" {api.url}/v1/service/{key} update start {svc_yml.parent.name} -o SETTING=VALUE`."
                " For another service, add --option FRAMEWORK_NAME=..."
            )
        click.echo(f"{given.name} already exists on the scheduler at {api.url}.")
    else:
        click.echo(f"Installing {given.name} on the scheduler at {api.url}.")
        for problem in given.found.warnings if given.found else ():
            if any(name in problem.message for name in given.body["environment"]):
                output.warn(problem)
        if folder is not None and given.found is not None:
            _make_secrets(folder / key, given.found.spec)
        output.show_message(api.post("multi", key, body=given.without_merge))
    watched.follow(watched.plan(api, "deploy", "service", key), timeout, False, ordered=True)
    if folder is not None and svc_yml.parent.name == CEPH:
        _add_storage_class(api, key, folder / key)
    _show_connection(api, key)
    if folder is not None:
        _show_secrets(folder / key)
    _show_next_steps(api, key, in_playground=folder is not None)


def _run_image(
    api: Connection, has_url: bool, image: ImageOptions, options: dict[str, str], timeout: float
) -> None:
    text, settings = svc_yml_of(image)
    settings |= options
    with TemporaryDirectory() as temporary:
        draft = Path(temporary, "svc.yml")
        draft.write_text(text, encoding="utf-8")
        problems = [*setting_options.problems(draft, options), *definition.read(draft, settings)[1]]
        _refuse([f"{p.path or '--option'}: {p.message}" for p in problems if p.kind == "error"])
        if image.dry_run:
            click.echo(text, nl=False)
            return
        api, folder = _framework(api, has_url)
        given = definition.given(api, draft, None, settings)
    key = definition.in_path(given.name)
    if key in [definition.in_path(each["service"]) for each in api.get("multi").data]:
        raise Refused(
            f"{given.name} already exists. To change it, give its svc.yml to `holdfast update"
            " start`; --dry-run prints one. For another service, add --name."
        )
    if folder is not None and given.found and given.found.spec.pods[0].networks:
        _refuse(["The playground cannot map a port to another number. Give only the image's port."])
    _refuse(preview.check_images(api, given))
    if not (image.volume or image.scratch):  # not every image declares a VOLUME
        output.warn("Without --volume, all that the server writes is LOST at each restart.")
    file = image.write or _saved_definitions(api) / f"{key}.yml"
    _save(file, text, overwrite=image.write is None)
    click.echo(f"Installing {given.name} on the scheduler at {api.url}. Its svc.yml is {file}.")
    output.show_message(api.post("multi", key, body=given.without_merge))
    watched.follow(watched.plan(api, "deploy", "service", key), timeout, False, ordered=True)
    _show_connection(api, key)
    update = f"holdfast update start {shlex.quote(str(file))} -o SETTING=VALUE"
    click.echo(f"\nTo change it, type `{update}`. `holdfast settings` lists the settings.")
    _show_next_steps(api, key, in_playground=folder is not None)


def _refuse(errors: list[str]) -> None:
    if errors:
        raise Invalid("\n".join([*errors, "Nothing was installed."]))


def _saved_definitions(api: Connection) -> Path:
    """Return the folder for the svc.yml of services that were started without --write."""
    state = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
    url = urlsplit(api.url)
    return Path(state, "holdfast", "services", url.netloc.rpartition("@")[2], url.path.strip("/"))


def _save(file: Path, text: str, overwrite: bool) -> None:
    """Write a file that only this user can read: an argument may be a password."""
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch(0o600, exist_ok=overwrite)
        file.write_text(text, encoding="utf-8")
    except OSError as error:
        raise Failure(
            f"Cannot write {file}: {error.strerror}. Nothing was installed. Name a new file with"
            " --write."
        ) from error


def _list_services() -> None:
    output.show_table(("name", "service"), SUMMARIES.items())
    click.echo("\nTo start one, type `holdfast run NAME`.")


def _check(svc_yml: Path, options: dict[str, str]) -> None:
    """Raise Invalid for wrong options, before a playground is started for nothing."""
    problems = list(setting_options.problems(svc_yml, options, as_variables=True))
    if options and not problems:
        variables = {**definition.environment(None, output.warn), **options}
        _, problems = definition.read(svc_yml, variables)
    if not definition.is_valid(problems):
        raise Invalid("\n".join(str(problem) for problem in problems if problem.kind == "error"))


def _with_drills(svc_yml: Path, options: dict[str, str]) -> dict[str, str]:
    """Return the options for a playground, where drills are on unless the user has said no."""
    from holdfast.service.load import open_file
    from holdfast.service.settings.section import declared_in

    if DRILLS in os.environ or DRILLS not in declared_in(open_file(svc_yml)[0]).names:
        return options
    return {DRILLS: "true", **options}


def _framework(api: Connection, has_url: bool) -> tuple[Connection, Path | None]:
    """Return a scheduler for many services: the one at the URL, or the playground's without a URL.

    Also return the folder with the secrets of the playground's scheduler.
    """
    from holdfast import local_clusters

    api = api.of_scheduler()
    is_local = bool(local_clusters.variables(api.url, os.environ))
    if not (is_local and playground_module("scheduler").is_own(api.url)):
        if not has_url:
            click.echo(f"Neither --url nor HOLDFAST_URL is set: trying {api.url}.")
        try:
            api.get("multi")
            return api, None
        except (NotFound, Unreachable) as error:
            if has_url:
                raise type(error)(
                    f"{error.message} `holdfast run` needs a scheduler that was started with"
                    " --multi. Nothing was started. To use a playground on this machine instead,"
                    " type `unset HOLDFAST_URL`, and leave out --url."
                ) from None
            click.echo("No scheduler for many services answers there.")
    playground = playground_module("commands")
    directory = playground.default_directory()
    click.echo(f"Using the playground in {directory}.")
    try:
        url, folder = playground_module("scheduler").for_many_services(directory)
    except playground.PlaygroundError as error:
        raise Failure(str(error)) from error
    token = local_clusters.variables(url, os.environ).get("HOLDFAST_TOKEN")
    return AnyRelease(url, access_for(url, token, None, None, os.environ)), folder


def playground_module(name: str) -> ModuleType:
    """Return a module of the playground, whose libraries may be missing."""
    try:
        return import_module(f"holdfast_playground.{name}")
    except ModuleNotFoundError as error:
        raise Failure(
            f"The playground needs the Python package {error.name!r}, which is not installed."
            " Type `pip install '.[playground]'` in the checkout of Holdfast."
        ) from error


def _make_secrets(folder: Path, spec: "ServiceSpec") -> None:
    """Create the secrets of the service that do not exist, with random values."""
    of_tasks = {secret.secret for pod in spec.pods for secret in pod.all_secrets}
    of_keys = {v.encryption.secret for pod in spec.pods for v in pod.volumes if v.encryption}
    for secret in (of_tasks | of_keys) - {""}:
        file = folder / secret
        if not file.exists():
            file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            file.touch(0o600)
            file.write_text(secrets.token_hex(16))


def _add_storage_class(api: Connection, key: str, secrets_folder: Path) -> None:
    """Let the other services of the playground have replicated volumes in this Ceph."""
    playground = playground_module("commands")
    conf = api.get("service", key, "endpoints", CONF_ENDPOINT).data
    secret = next(path for path in secrets_folder.rglob("client") if path.is_file())
    try:
        playground_module("scheduler").add_ceph(playground.default_directory(), key, conf, secret)
    except playground.PlaygroundError as error:
        raise Failure(
            f"{key} runs, but the playground cannot use it for volumes yet. {error}\nTo try again,"
            " repeat `holdfast run`."
        ) from error
    click.echo(
        f"The playground has the storage class {key} now. To use it, type `holdfast run redis -o"
        f" STORAGE={key}`."
    )


def _show_connection(api: Connection, key: str) -> None:
    """Print how to operate the service, and how clients connect."""
    click.echo(f"\nFor all commands below, type: export HOLDFAST_URL={api.url}/v1/service/{key}\n")
    endpoints = api.get("service", key, "endpoints").data
    if CONNECT in endpoints:
        click.echo(api.get("service", key, "endpoints", CONNECT).data.strip())
    elif endpoints:
        bodies = {name: api.get("service", key, "endpoints", name).data for name in endpoints}
        rows = [(n, ", ".join(b["address"])) for n, b in bodies.items() if isinstance(b, dict)]
        output.show_table(("endpoint", "address"), rows)


def _show_secrets(folder: Path) -> None:
    """Print in which files the secrets of a service in the playground are."""
    for file in sorted(path for path in folder.rglob("*") if path.is_file()):
        click.echo(f"The secret {file.relative_to(folder)} is in {file}.")


def _show_next_steps(api: Connection, key: str, in_playground: bool) -> None:
    click.echo("\nNext:\n")
    click.echo("    holdfast status     # is all well, and who leads")
    if api.get("service", key, "clients", "choice", good=(200, 404, 409, 503)).status != 404:
        click.echo("    holdfast connect    # open the service's own client")
    drills = api.get("service", key, "drills", query={"builtin": "true"}, good=(200, 404)).data
    if drills.get("enabled"):
        click.echo("    holdfast drill list # the failures that it can be put through")
        if in_playground:
            click.echo(f"    holdfast drill run --all --confirm {drills['service']}")
    click.echo(f"\nThe web page: {api.url}/v1/service/{key}/")
    if in_playground:
        directory = playground_module("commands").default_directory()
        login = playground_module("scheduler").how_to_log_in(directory)
    else:
        login = "If it asks you to log in, use a user of the scheduler's --api-credentials."
    if login:
        click.echo(login)
