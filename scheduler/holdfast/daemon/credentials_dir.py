"""Creates the folder with the scheduler's credentials at the first start."""

import os
import secrets
import tempfile
from collections.abc import Iterator
from pathlib import Path

import click
import yaml

from holdfast.api.auth.credentials import digest_of
from holdfast.inputs.spelling import closest
from holdfast.inputs.text import instead_of_file

ZOOKEEPER_AUTH = "zookeeper-auth"
API_CREDENTIALS = "api-credentials"
TOKEN = "token"
"""For the operator's command line; the scheduler does not read it."""
SECRETS = "secrets"
"""The folder with the secrets of services, if they have any."""
_OF_SYSTEMD = "holdfast_"
"""LoadCredential= puts this before each name."""


def use(context: click.Context, _parameter: click.Parameter, folder: Path | None) -> None:
    """Use each file in the folder as the option of the same name, unless that option is given.

    Its folder `secrets` is that of --secrets-dir.

    The file overrides a variable: that of a playground would make the new token unknown. Creates a
    missing folder with new credentials. A callback of an eager option.
    """
    if folder is None:
        return
    if not folder.exists():
        if (
            "MESOS_SANDBOX" in os.environ
        ):  # The sandbox is lost with the next start, and so would be the access to the records.
            raise click.UsageError(
                f"the folder {folder} does not exist: its files were not fetched. Check `uris` "
                "of the Marathon app"
            )
        if folder.parts[0].startswith(("~", "$")):
            raise click.UsageError(
                f"--credentials-dir {folder}: no shell has expanded {folder.parts[0]}, so nothing"
                " was created. Write the full path"
            )
        create(folder)
        click.echo(
            f"New credentials are in {folder.resolve()}. Keep a copy: without it no scheduler "
            "can read the records of the service. For the command line, type: export "
            f"HOLDFAST_TOKEN=$(cat {folder.resolve() / TOKEN})",
            err=True,
        )
    context.meta[__name__] = folder
    context.default_map = {
        option: str(file)
        for option, name in _file_names(context)
        for file in (folder / f"{_OF_SYSTEMD}{name}", folder / name)
        if file.is_file()
    }
    if (folder / SECRETS).is_dir():
        context.default_map["secrets_dir"] = str(folder / SECRETS)
    for name in context.default_map:
        os.environ.pop(f"{context.auto_envvar_prefix}_{name.upper()}", None)


option = click.option(
    "--credentials-dir",
    type=click.Path(file_okay=False, path_type=Path),
    is_eager=True,
    expose_value=False,
    callback=use,
    help="Directory of files named after options, and of secrets/. The first start creates it.",
)


def _file_names(context: click.Context) -> Iterator[tuple[str, str]]:
    """Yield each option for a file, and its name in the folder: `state_key_file`, `state-key`."""
    for option in context.command.params:
        if option.name and isinstance(option.type, click.Path) and option.type.file_okay:
            yield option.name, option.name.removesuffix("_file").replace("_", "-")


def unused(context: click.Context) -> Iterator[str]:
    """Yield a warning for each entry of the folder that seems meant for an option that is unset."""
    folder = context.meta.get(__name__)
    unset = [name for option, name in _file_names(context) if not context.params.get(option)]
    used = {value.name for value in context.params.values() if isinstance(value, Path)}
    for entry in sorted(folder.iterdir()) if folder and os.access(folder, os.R_OK) else ():
        name = closest(entry.stem.removeprefix(_OF_SYSTEMD).removesuffix("-file"), unset, 0.9)
        if name and entry.name not in used:
            what = instead_of_file(entry) or f"has an unknown name; to use it, rename it to {name}"
            yield f"{entry} is NOT USED: it {what}"


def create(folder: Path) -> None:
    """Create the folder with a login for ZooKeeper and the token of an API operator."""
    token = secrets.token_urlsafe(32)
    operator = {"sha256": digest_of(token), "role": "operator"}
    texts = {
        ZOOKEEPER_AUTH: f"holdfast:{secrets.token_hex(16)}\n",
        API_CREDENTIALS: yaml.safe_dump({"tokens": {"operator": operator}}),
        TOKEN: f"{token}\n",
    }
    folder.parent.mkdir(parents=True, exist_ok=True)
    # All of it or nothing: a folder that lacks the login would leave the records open.
    made = Path(tempfile.mkdtemp(prefix=f".{folder.name}-", dir=folder.parent))
    for name, text in texts.items():
        (made / name).touch(0o600)
        (made / name).write_text(text)
    made.rename(folder)
