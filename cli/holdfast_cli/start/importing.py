"""`holdfast import`: makes a service definition of a Marathon app or a dcos-commons package."""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import click

from holdfast.ready_made import FILE
from holdfast_cli.errors import EXIT_INVALID, Invalid, Refused
from holdfast_cli.start import definition

if TYPE_CHECKING:
    from holdfast_cli.start.dcos_package import Package

SETTINGS = "service.env"

_TEMPLATE = re.compile(r"\btemplate:\s*[\"']?((?:\{\{.*?\}\}|[^\s\"',}])+)")
_TAG = re.compile(r"\{\{.*?\}\}")
_existing_file = click.Path(exists=True, dir_okay=False, path_type=Path)


def _url_or_path(context: click.Context, parameter: click.Parameter, text: str) -> Path | str:
    if "://" in text:
        return text
    click.Path(exists=True).convert(text, parameter, context)
    return Path(text)


@click.command("import")
@click.argument("source", type=click.Path(), callback=_url_or_path)
@click.argument("folder", type=click.Path(path_type=Path))
@click.option(
    "--options",
    "options_file",
    type=_existing_file,
    help="The file that was given to `dcos package install --options`.",
)
@click.option(
    "--svc-yml",
    type=_existing_file,
    help="The package's svc.yml, with its templates beside it, if SOURCE does not have them.",
)
@click.option(
    "--marathon-user",
    envvar="MARATHON_USER",
    show_envvar=True,
    metavar="NAME:PASSWORD",
    help="The login for Marathon's URL. On DC/OS, set DCOS_URL and DCOS_ACS_TOKEN instead.",
)
@click.option(
    "--marathon-ca",
    envvar="DCOS_TLS_CA_PATH",
    type=click.Path(exists=True),
    help="PEM file of the authority that signed Marathon's certificate.",
)
@click.pass_context
def import_(
    context: click.Context,
    source: Path | str,
    folder: Path,
    options_file: Path | None,
    svc_yml: Path | None,
    marathon_user: str | None,
    marathon_ca: str | None,
) -> None:
    """Make a service definition of a Marathon app or a dcos-commons package, in the new FOLDER.

    SOURCE is the JSON file of an app, group or pod, its URL in Marathon, or a package's folder.
    A package's svc.yml and templates are copied unchanged, with their variables in service.env.
    Lists what cannot be taken over, and needs no running scheduler. Exits with 9 if the result is
    invalid, or if an app's data would not be on a volume.
    """
    if folder.exists():
        raise Refused(f"{folder} already exists. Choose another folder, or move it away.")
    if isinstance(source, Path) and source.is_dir():
        context.exit(_import_package(source, folder, options_file, svc_yml))
    if options_file or svc_yml:
        raise click.UsageError("--options and --svc-yml are only for the folder of a package")
    from holdfast_cli.start.marathon.command import import_marathon

    import_marathon(source, folder, marathon_user, marathon_ca)


def _import_package(
    package: Path, folder: Path, options_file: Path | None, svc_yml: Path | None
) -> int:
    """Return the exit code."""
    from holdfast.inputs.env_file import env_line
    from holdfast.inputs.problems import InputError
    from holdfast.service.load import open_file
    from holdfast.service.problems import ServiceError
    from holdfast_cli.start.dcos_package import PackageError, read_package
    from holdfast_cli.start.dcos_settings import take
    from holdfast_executor.contract.mustache import TemplateError

    try:
        found = read_package(package)
        svc_yml = svc_yml or _definition_of(found)
        text, _ = open_file(svc_yml)
        taken = take(found, options_file, text)
    except (InputError, PackageError, ServiceError) as error:
        raise Invalid(str(error)) from None
    except TemplateError as error:
        raise Invalid(f"{svc_yml} is an invalid Mustache template: {error}") from None
    folder.mkdir(parents=True)
    shutil.copyfile(svc_yml, folder / FILE)
    for template in _templates(svc_yml.parent, text):
        shutil.copyfile(template, folder / template.name)
    settings = folder / SETTINGS
    settings.touch(0o600)  # options can contain passwords
    settings.write_text(
        "".join(f"{env_line(name, value)}\n" for name, value in taken.settings.items()), "utf-8"
    )
    problems = [*taken.left, *definition.problems_of(folder / FILE, taken.settings)]
    definition.show_verdict(folder / FILE, problems)
    click.echo(
        f"Its settings are in {settings}. To check them again after a change, type:"
        f" holdfast validate {folder} --env-file {settings}"
    )
    return 0 if definition.is_valid(problems) else EXIT_INVALID


def _definition_of(package: Package) -> Path:
    """Return the svc.yml in the source of a package. Raises Invalid if it is elsewhere."""
    for folder in ("src/main/dist", ".", "files"):  # the last two if it was made with dcosdev
        svc_yml = package.source / folder / FILE
        if svc_yml.is_file():
            return svc_yml
    if address := next((uri for uri in package.files.values() if uri.endswith(f"/{FILE}")), None):
        raise Invalid(
            f"{package.source} has no {FILE}: it is at {address}, and in the sandbox of the running"
            f" scheduler with its templates. Give it with --svc-yml FOLDER/{FILE}"
        )
    scheduler = next((uri for uri in package.files.values() if uri.endswith("scheduler.zip")), None)
    if scheduler is None:
        raise Invalid(
            f"{package.source} has no svc.yml, and starts no scheduler of dcos-commons. If it is an"
            " app of Marathon, import the file that `dcos marathon app show` prints."
        )
    folder = scheduler.rpartition("/")[2].removesuffix(".zip")
    raise Invalid(
        f"{package.source} has no svc.yml: it is in {scheduler}, and in the folder {folder} in the"
        f" sandbox of the running scheduler. Give it with --svc-yml {folder}/{FILE}"
    )


def _templates(folder: Path, svc_yml: str) -> Iterator[Path]:
    """Yield the templates that the definition names, with any settings.

    They are next to it, or in a folder there.
    """
    for name in set(_TEMPLATE.findall(svc_yml)):
        pattern = _TAG.sub("*", name.rpartition("/")[2])
        yield from [*folder.glob(pattern)] or folder.glob(f"*/{pattern}")
