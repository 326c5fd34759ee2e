"""`holdfast import`: makes a service definition of a package that was written for dcos-commons."""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import click

from holdfast.ready_made import FILE
from holdfast_cli import definition
from holdfast_cli.errors import EXIT_INVALID, Invalid, Refused

if TYPE_CHECKING:
    from holdfast_cli.dcos_package import Package

SETTINGS = "service.env"

_TEMPLATE = re.compile(r"\btemplate:\s*[\"']?((?:\{\{.*?\}\}|[^\s\"',}])+)")
_TAG = re.compile(r"\{\{.*?\}\}")
_existing_file = click.Path(exists=True, dir_okay=False, path_type=Path)


@click.command("import")
@click.argument("package", type=click.Path(exists=True, file_okay=False, path_type=Path))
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
    help="The package's svc.yml, with its templates beside it, if PACKAGE does not have them.",
)
@click.pass_context
def import_(
    context: click.Context,
    package: Path,
    folder: Path,
    options_file: Path | None,
    svc_yml: Path | None,
) -> None:
    """Make a service definition of PACKAGE, a package of dcos-commons, in the new FOLDER.

    Copies svc.yml and its templates unchanged, writes their variables to service.env, and lists
    what cannot be taken over. Needs no running scheduler. Exits with 9 if the service cannot start
    with these files yet.
    """
    from holdfast.inputs.env_file import env_line
    from holdfast.inputs.problems import InputError
    from holdfast.service.load import open_file
    from holdfast.service.problems import ServiceError
    from holdfast_cli.dcos_package import PackageError, read_package
    from holdfast_cli.dcos_settings import take
    from holdfast_executor.contract.mustache import TemplateError

    if folder.exists():
        raise Refused(f"{folder} already exists. Choose another folder, or move it away.")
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
    context.exit(0 if definition.is_valid(problems) else EXIT_INVALID)


def _definition_of(package: "Package") -> Path:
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
            " app of Marathon, docs/install/migrating.md tells how to write a svc.yml for it."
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
