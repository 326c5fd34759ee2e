"""`python -m holdfast_package`: builds, serves and renders the package for the DC/OS catalog."""

import json
import sys
from pathlib import Path

import click

from holdfast.conda.cache import FetchError
from holdfast.conda.packages import renew_lock
from holdfast_cli.start import dcos_package
from holdfast_package import artifacts, credentials, package, render, server, upgrade
from holdfast_package.runtimes import lock
from holdfast_package.runtimes.recipes import RECIPES
from holdfast_package.tools import ROOT, BuildError, sha256

HERE = Path(__file__).parents[1]
BUILD = "Build it with `./package build FOLDER --url URL`."

package_option = click.option(
    "--package",
    "folder",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    default=HERE,
    help="The folder with package.json and the other files; default: Holdfast's own.",
)


@click.group(context_settings={"help_option_names": ["-h", "--help"]})
def main() -> None:
    """Build and test the package for the DC/OS catalog."""


@main.command()
@click.argument("destination", type=click.Path(file_okay=False, path_type=Path))
@click.option(
    "--url",
    required=True,
    help="The URL at which DESTINATION will be served, reachable from masters and agents.",
)
@click.option(
    "--dcos",
    metavar="URL",
    help="The DC/OS cluster whose accounts may use the API of schedulers.",
)
@click.option(
    "--private",
    type=click.Path(file_okay=False, path_type=Path),
    default=ROOT / "private",
    help="Folder for the schedulers' credentials, created if missing; default: private/ in the "
    "checkout. Never serve it, and keep a copy.",
)
@click.option(
    "--archive",
    "archives",
    metavar="NAME-VERSION=FILE",
    multiple=True,
    help="Take FILE instead of downloading the release archive of this runtime from its makers.",
)
@package_option
def build(
    destination: Path,
    url: str,
    dcos: str | None,
    private: Path,
    archives: tuple[str, ...],
    folder: Path,
) -> None:
    """Write scheduler, runtimes, services, command line and repository to DESTINATION."""
    supplied = {}
    for archive in archives:
        runtime, _, file = archive.partition("=")
        if not Path(file).is_file():
            raise click.UsageError(f"--archive {archive} names no file. Write NAME-VERSION=FILE.")
        supplied[runtime] = Path(file)
    try:
        credentials.make(private, url, dcos)
        files = artifacts.build(destination, supplied)
        source = package.read(folder)
        package.write_repository(source, files, url, destination)
    except (BuildError, FetchError, package.PackageError, OSError) as error:
        raise click.ClickException(str(error)) from None
    for path in sorted(destination.iterdir()):
        click.echo(f"{sha256(path)}  {path.name}  {path.stat().st_size} bytes")


@main.command("lock")
@click.argument("names", metavar="[NAME[-VERSION]]...", nargs=-1)
def lock_command(names: tuple[str, ...]) -> None:
    """Lock the newest versions of the runtimes and of the playground's programs, or those named.

    Python, restic and rsync are replaced. A server keeps its former versions, because running
    services name them.
    """
    try:
        before = lock.read()
        lock.renew([name for name in names or RECIPES if name != "playground"])
        for runtime, entry in lock.read().items():
            state = "unchanged" if before.get(runtime) == entry else "locked"
            click.echo(f"{runtime}: {state}")
        if not names or "playground" in names:
            for path in sorted(ROOT.glob("playground/**/*.lock.json")):
                renew_lock(path)
                click.echo(f"{path.relative_to(ROOT)}: locked")
    except (BuildError, FetchError, OSError) as error:
        raise click.ClickException(str(error)) from None


@main.command()
@click.argument("folder", type=click.Path(file_okay=False, path_type=Path))
@click.option("--host", default="0.0.0.0", show_default=True, help="The address to listen on.")
@click.option("--port", type=click.IntRange(0, 65535), default=8000, show_default=True)
def serve(folder: Path, host: str, port: int) -> None:
    """Serve the files that `build` wrote to FOLDER, until interrupted."""
    repositories = sorted(folder.glob("stub-universe-*.json"))
    if not repositories:
        raise click.ClickException(f"There is no package in {folder}. {BUILD}")
    try:
        with server.serving(folder, host, port) as base:
            for path in repositories:
                name = path.stem.removeprefix("stub-universe-")
                click.echo(f"dcos package repo add --index=0 {name}-local {base}/{path.name}")
            server.wait()
    except OSError as error:
        raise click.ClickException(
            f"Cannot listen on {host}:{port} ({error.strerror}). Choose another --port."
        ) from None


@main.command("render")
@click.argument("repository", type=click.Path(path_type=Path))
@click.option(
    "--options",
    "options_file",
    type=click.Path(path_type=Path),
    help="A file with options, as for `dcos package install --options`.",
)
@click.option("--app-id", help="The id of the app; default: the one in the template.")
def render_command(repository: Path, options_file: Path | None, app_id: str | None) -> None:
    """Print the Marathon app that installing from REPOSITORY would start."""
    try:
        options, places = render.options_in(options_file)
        source = repository.resolve().as_uri()
        app = render.app(
            render.read_package(repository), options, source=source, app_id=app_id, places=places
        )
    except dcos_package.PackageError as error:
        raise click.ClickException(str(error)) from None
    json.dump(app, sys.stdout, indent=2)
    click.echo()


@main.command("upgrade")
@click.argument("repository", type=click.Path(path_type=Path))
@click.argument("app_file", metavar="APP", type=click.Path(path_type=Path))
@click.argument("destination", type=click.Path(file_okay=False, path_type=Path))
@click.option(
    "--options",
    "options_file",
    type=click.Path(path_type=Path),
    help="A file with options of the package to change; all others keep their values.",
)
def upgrade_command(
    repository: Path, app_file: Path, destination: Path, options_file: Path | None
) -> None:
    """Write the requests for Marathon that move APP to the release in REPOSITORY, and back.

    APP is a file with the app as Marathon shows it. DESTINATION gets upgrade.json, roll-back.json
    and former.json. Nothing is sent.
    """
    try:
        options, places = render.options_in(options_file)
        app = upgrade.read_app(app_file)
        requests = upgrade.requests(app, render.read_package(repository), options, places)
        destination.mkdir(parents=True, exist_ok=True)
        for name, body in requests.items():
            (destination / name).touch(0o600)
            (destination / name).write_text(f"{json.dumps(body, indent=2)}\n")
            click.echo(destination / name)
    except (dcos_package.PackageError, OSError) as error:
        raise click.ClickException(str(error)) from None


if __name__ == "__main__":
    main(prog_name="holdfast_package")
