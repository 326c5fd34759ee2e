"""`holdfast run`: starts a ready-made service or an image, and a playground if it needs one."""

import os
import secrets
import shlex
from dataclasses import replace
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory
from types import ModuleType
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import click

from holdfast import local_clusters
from holdfast.inputs.arguments import Amount
from holdfast.inputs.units import SECONDS
from holdfast.ready_made import SUMMARIES, SvcYml
from holdfast_cli.client.connection import DEFAULT_URL, Connection, access_for
from holdfast_cli.contexts import store
from holdfast_cli.data.storage import CONF_ENDPOINT
from holdfast_cli.display import output, watched
from holdfast_cli.earlier_releases.schedulers import AnyRelease
from holdfast_cli.errors import Failure, Invalid, NotFound, Refused, Unreachable
from holdfast_cli.operate import preview
from holdfast_cli.options import context_of, is_typed, names_scheduler, overriding_variable
from holdfast_cli.start import definition, setting_options
from holdfast_cli.start.run_image import ImageOptions, WithImage, svc_yml_of, used_ports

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
    help="Stop waiting after this time, not at a crash loop. The deployment continues.",
)
@click.option(
    "--directory",
    type=click.Path(file_okay=False, path_type=Path),
    help="Use or start the playground in this directory, whatever the context is.",
)
@click.pass_context
def run(
    context: click.Context,
    /,
    svc_yml: Path | None,
    options: dict[str, str],
    timeout: float,
    directory: Path | None,
    **of_image: Any,
) -> None:
    """Start the ready-made service NAME or a Docker image, and show how to connect.

    Without NAME and --image, list the services. With --image, the words after -- replace the
    image's CMD, and the svc.yml is saved for later updates.

    The service is added to the scheduler of the current context or of --url, which needs --multi.
    Without either, and with no scheduler at 127.0.0.1:8080, a playground is started on this
    machine. The context `playground` then leads the next commands to the new service.
    """
    root = context.find_root()
    if directory and (is_typed(root, "url") or is_typed(root, "context_name")):
        raise click.UsageError("give --directory, or --url or --context, not both")
    if root.params["service"]:
        raise click.UsageError("name a new service with -o FRAMEWORK_NAME=NAME, or --image --name")
    if of_image["image"] is not None:
        if svc_yml is not None:
            raise click.UsageError("give NAME or --image, not both; --name names the service")
        _run_image(root, directory, ImageOptions(**of_image), options, timeout)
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
    api, folder = _framework(root, directory)
    settings = options if folder is None else _with_drills(svc_yml, options)
    given = definition.given(api, svc_yml, None, settings, as_variables=True)
    key = definition.in_path(given.name)
    if given.name in [each["service"] for each in api.get("multi").data]:
        if options:
            raise Refused(
                f"{given.name} already exists. To change it, type"
                f" `{_program(root, api, key, folder)} update start -o SETTING=VALUE`."
                " For another service, add -o FRAMEWORK_NAME=..."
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
    holdfast = _select(root, api, key, folder)
    _follow(api, key, timeout)
    if folder is not None and svc_yml.parent.name == CEPH:
        _add_storage_class(api, key, folder)
    _show_connection(api, key)
    if folder is not None:
        _show_secrets(folder / key)
    _show_next_steps(api, key, folder, holdfast)


def _run_image(
    root: click.Context,
    directory: Path | None,
    image: ImageOptions,
    options: dict[str, str],
    timeout: float,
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
        api, folder = _framework(root, directory, for_image=True)
        given = definition.given(api, draft, None, settings)
    key = definition.in_path(given.name)
    if key in [definition.in_path(each["service"]) for each in api.get("multi").data]:
        raise Refused(
            f"{given.name} already exists. To change it, type `{_program(root, api, key, folder)}"
            " update start -o SETTING=VALUE`. For another service, add --name."
        )
    if folder is not None and given.found and given.found.spec.pods[0].networks:
        _refuse(["The playground cannot map a port to another number. Give only the image's port."])
    if folder is not None and given.found:
        hosts = [agent["host"] for agent in api.get_built_in("agents").data["agents"]]
        _refuse(used_ports(given.found.spec, hosts))
    _refuse(preview.check_images(api, given))
    if not (image.volume or image.scratch):  # not every image declares a VOLUME
        output.warn("Without --volume, all that the server writes is LOST at each restart.")
    file = image.write or _saved_definitions(api) / f"{key}.yml"
    _save(file, text, overwrite=image.write is None)
    click.echo(f"Installing {given.name} on the scheduler at {api.url}. Its svc.yml is {file}.")
    output.show_message(api.post("multi", key, body=given.without_merge))
    holdfast = _select(root, api, key, folder)
    _follow(api, key, timeout)
    _show_connection(api, key)
    update = f"{holdfast} update start -o NODE_MEM=1GB -e NAME=VALUE"
    click.echo(f"\nTo change it, type `{update}`. `{holdfast} settings` lists the settings.")
    _show_next_steps(api, key, folder, holdfast)


def _refuse(errors: list[str]) -> None:
    if errors:
        raise Invalid("\n".join([*errors, "Nothing was installed."]))


def _saved_definitions(api: Connection) -> Path:
    """Return the folder for the svc.yml of services that were started without --write."""
    url = urlsplit(api.url)
    return Path(
        local_clusters.state_folder(os.environ),
        "services",
        url.netloc.rpartition("@")[2],
        url.path.strip("/"),
    )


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


def _framework(
    root: click.Context, directory: Path | None, for_image: bool = False
) -> tuple[Connection, Path | None]:
    """Return a scheduler for many services: the one that the user has chosen, or the playground's.

    Also return the folder with the secrets of the playground's scheduler, in its directory.
    """
    api, has_url = root.obj.of_scheduler(), names_scheduler(root)
    directory = directory or _playground_of(root, api.url)
    if directory is None:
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
                    " give --directory in place of a URL."
                ) from None
            click.echo("No scheduler for many services answers there.")
            # A scheduler of one service has answered, and scripts without a URL are meant for it.
            store.use(store.NONE if isinstance(error, NotFound) else store.PLAYGROUND)
    playground = playground_module("commands")
    directory = (directory or playground.default_directory()).absolute()
    click.echo(f"Using the playground in {directory}.")
    scheduler = playground_module("scheduler")
    try:
        if for_image and (why := scheduler.why_no_images(directory)):
            _refuse([why])
        url, folder = scheduler.for_many_services(directory)
    except playground.PlaygroundError as error:
        raise Failure(str(error)) from error
    token = local_clusters.variables(url, os.environ).get("HOLDFAST_TOKEN")
    return AnyRelease(url, access_for(url, token, None, None, os.environ)), folder


def _playground_of(root: click.Context, url: str) -> Path | None:
    """Return the directory of the playground whose scheduler the user has chosen."""
    if (name := context_of(root)) and (saved := store.load(name)).directory:
        return Path(saved.directory)
    if not local_clusters.variables(url, os.environ):
        return None
    directory: Path = playground_module("commands").default_directory()
    return directory if playground_module("scheduler").is_own(url, directory) else None


def _program(root: click.Context, api: Connection, key: str, folder: Path | None) -> str:
    """Return how commands for the service begin, without changing a context."""
    is_elsewhere = folder is not None and api.url != root.obj.of_scheduler().url
    url = f" --url {shlex.quote(api.url)}" if is_typed(root, "url") or is_elsewhere else ""
    name = f" --context {root.params['context_name']}" if is_typed(root, "context_name") else ""
    return f"holdfast{name}{url} -s {key}"


def _select(root: click.Context, api: Connection, key: str, folder: Path | None) -> str:
    """Return how commands for the service begin. In a playground, make it the default service.

    The user's own contexts stay as they are: other terminals and scripts rely on them.
    """
    if folder is None:
        return _program(root, api, key, folder)
    token = local_clusters.variables(api.url, os.environ).get("HOLDFAST_TOKEN", "")
    store.save_playground(store.Saved(api.url, key, token, directory=str(folder.parent)), folder)
    click.echo(f"The context playground now leads to {key}. For another service, add -s NAME.")
    if (other := overriding_variable() or store.current()) == store.PLAYGROUND:
        return "holdfast"
    click.echo(f"Commands without `--context playground` still use {other or DEFAULT_URL}.")
    return "holdfast --context playground"


def _follow(api: Connection, key: str, timeout: float) -> None:
    deploy = watched.plan(api, "deploy", "service", key)
    watched.follow(replace(deploy, is_brief=True), timeout, False, ordered=True)


def playground_module(name: str) -> ModuleType:
    """Return a module of the playground, whose libraries may be missing."""
    try:
        return import_module(f"holdfast_playground.{name}")
    except ModuleNotFoundError as error:
        raise Failure(
            f"The playground needs the Python package {error.name!r}, which is not installed."
            " Type `pip install '.[playground]'` in the checkout of Holdfast."
        ) from error


def _make_secrets(folder: Path, spec: ServiceSpec) -> None:
    """Create the secrets of the service that do not exist, with random values."""
    of_tasks = {secret.secret for pod in spec.pods for secret in pod.all_secrets}
    of_keys = {v.encryption.secret for pod in spec.pods for v in pod.volumes if v.encryption}
    for secret in (of_tasks | of_keys) - {""}:
        file = folder / secret
        if not file.exists():
            file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            file.touch(0o600)
            file.write_text(secrets.token_hex(16))


def _add_storage_class(api: Connection, key: str, folder: Path) -> None:
    """Let the other services of the playground have replicated volumes in this Ceph."""
    playground = playground_module("commands")
    conf = api.get("service", key, "endpoints", CONF_ENDPOINT).data
    secret = next(path for path in (folder / key).rglob("client") if path.is_file())
    try:
        playground_module("scheduler").add_ceph(folder.parent, key, conf, secret)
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
    """Print how clients connect."""
    click.echo()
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


def _show_next_steps(api: Connection, key: str, folder: Path | None, holdfast: str) -> None:
    click.echo("\nNext:\n")
    click.echo(f"    {holdfast} status     # is all well, and who leads")
    if api.get("service", key, "clients", "choice", good=(200, 404, 409, 503)).status != 404:
        click.echo(f"    {holdfast} connect    # open the service's own client")
    else:
        for pod in api.get("service", key, "pod").data[:1]:
            click.echo(f"    {holdfast} exec {pod} -it -- sh    # run a command in its container")
    drills = api.get("service", key, "drills", query={"builtin": "true"}, good=(200, 404)).data
    if drills.get("enabled"):
        click.echo(f"    {holdfast} drill list # the failures that it can be put through")
        if folder is not None:
            click.echo(f"    {holdfast} drill run --all --confirm {drills['service']}")
    click.echo(f"\nThe web page: {api.url}/v1/service/{key}/")
    if folder is not None:
        login = playground_module("scheduler").how_to_log_in(folder.parent)
    else:
        login = "If it asks you to log in, use a user of the scheduler's --api-credentials."
    if login:
        click.echo(login)
