"""Keeps each context in a private file of NAME=VALUE lines."""

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path

import click

from holdfast.inputs.env_file import env_line, read_env_file
from holdfast.inputs.problems import InputError
from holdfast.local_clusters import state_folder
from holdfast_cli.display import output
from holdfast_cli.errors import Failure, NotFound

PLAYGROUND = "playground"
"""The context of `holdfast run`. It is the current one unless the user has chosen another."""

NONE = "-"
"""In place of the current context: commands go to the default URL, also beside a playground."""

_NAME = re.compile(r"\w[\w.-]{0,62}")


@dataclass(frozen=True, slots=True)
class Saved:
    """A context. `urls` has those of leader and standbys, with spaces between them.

    `directory` is that of a playground.
    """

    urls: str = ""
    service: str = ""
    token: str = field(default="", repr=False)
    token_file: str = ""
    user: str = field(default="", repr=False)
    ca: str = ""
    directory: str = ""


def names() -> list[str]:
    """Return the names of all contexts."""
    return sorted(f.stem for f in _folder().glob("*.env") if _NAME.fullmatch(f.stem) and f.exists())


def current() -> str | None:
    """Return the name of the context that commands use by default."""
    file = _folder() / "current"
    name = _read(file, {"CONTEXT"}, "CONTEXT")["CONTEXT"] if os.path.exists(file) else PLAYGROUND
    is_gone = name == PLAYGROUND and not os.path.exists(_file(name))
    return None if is_gone or name == NONE else name


def load(name: str) -> Saved:
    """Raises NotFound, or Failure for a damaged file."""
    values = _read(_existing(name), {key.upper() for key in asdict(Saved())}, "URLS")
    return Saved(**{key.lower(): value for key, value in values.items()})


def save(name: str, saved: Saved) -> None:
    """Add or replace the context."""
    _write(_file(name).resolve(), asdict(saved))


def save_playground(saved: Saved, secrets: Path) -> None:
    """Keep the context among the playground's secrets, so that both are deleted together."""
    _write(secrets / "context.env", asdict(saved))
    with _replacing(_file(PLAYGROUND)) as link:
        link.symlink_to(secrets / "context.env")


def use(name: str) -> None:
    """Make the context the current one."""
    _write(_folder() / "current", {"context": name})


def remove(name: str) -> None:
    """Delete the context with its credentials."""
    file = _existing(name)
    if name == current():
        use(PLAYGROUND)
    try:
        file.unlink()
    except OSError as error:
        raise Failure(f"Cannot delete {file}: {error.strerror}.") from None


def _folder() -> Path:
    return state_folder(os.environ) / "contexts"


def _file(name: str) -> Path:
    if not _NAME.fullmatch(name):
        raise click.UsageError("The name of a context has up to 63 letters, digits, . _ and -")
    return _folder() / f"{name}.env"


def _existing(name: str) -> Path:
    if not os.path.exists(file := _file(name)):
        raise NotFound(f"There is no context {name}. `holdfast context list` shows the contexts.")
    return file


def _read(file: Path, keys: set[str], required: str) -> dict[str, str]:
    remedy = "Correct the file, or delete it."
    try:
        values = read_env_file(file, output.warn, regular=True)
    except InputError as error:
        raise Failure(f"{error}. {remedy}") from None
    if unknown := values.keys() - keys:
        raise Failure(f"{file}: {min(unknown)} is none of {', '.join(sorted(keys))}. {remedy}")
    if not values.get(required, "").strip():
        raise Failure(f"{file}: {required} is missing. {remedy}")
    return values


def _write(file: Path, values: dict[str, str]) -> None:
    if wrong := [key for key, value in values.items() if not value.isprintable()]:
        raise click.UsageError(f"The {wrong[0]} has a line break or an invisible character")
    with _replacing(file) as new:
        new.touch(0o600)
        with new.open("w", encoding="utf-8") as stream:
            stream.writelines(f"{env_line(k.upper(), v)}\n" for k, v in values.items() if v)
            stream.flush()
            os.fsync(stream.fileno())


@contextmanager
def _replacing(file: Path) -> Iterator[Path]:
    """Yield a new path, which then replaces the file atomically."""
    from tempfile import TemporaryDirectory

    try:
        file.parent.mkdir(0o700, parents=True, exist_ok=True)
        with TemporaryDirectory(dir=file.parent) as folder:
            yield Path(folder, "new")
            Path(folder, "new").replace(file)
    except OSError as error:
        raise Failure(f"Cannot write {file}: {error.strerror}.") from None
