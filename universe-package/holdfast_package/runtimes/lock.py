"""Reads and renews the lock file, which pins by its digest every download of the runtimes."""

import json
import re
import tempfile
from collections.abc import Sequence
from itertools import count, islice
from pathlib import Path
from typing import Annotated

import requests
from pydantic import BaseModel, Field, TypeAdapter, ValidationError

from holdfast.conda.packages import Package, solve
from holdfast_package import tools
from holdfast_package.runtimes.recipes import PATRONI_PYTHON, RECIPES, Recipe
from holdfast_package.tools import BuildError

FILE = tools.ROOT / "universe-package" / "runtimes.lock.json"
_NAME, _VERSION = f"({'|'.join(RECIPES)})", r"\d+(\.\d+)*"


class Entry(BaseModel, extra="forbid"):
    """The downloads of one version of a runtime. `release` is the digest of its makers' archive."""

    packages: list[Annotated[str, Field(pattern=r"^\S+-\S+-\S+ [0-9a-f]{64} .+$")]] = []
    wheels: list[Annotated[str, Field(pattern=r"^\S+==\S+ --hash=sha256:[0-9a-f]{64}$")]] = []
    release: str = Field(default="", pattern="^[0-9a-f]{64}$")


_ENTRIES = TypeAdapter(dict[Annotated[str, Field(pattern=f"^{_NAME}-{_VERSION}$")], Entry])


def read(path: Path = FILE) -> dict[str, Entry]:
    """Return the entries by NAME-VERSION. Raises BuildError."""
    try:
        return _ENTRIES.validate_json(path.read_bytes())
    except ValidationError as error:
        first = error.errors()[0]
        place = ": ".join(map(str, (path, *first["loc"])))
        raise BuildError(f"{place}: {first['msg']}. Restore the file from Git.") from None


def renew(wanted: Sequence[str], path: Path = FILE) -> None:
    """Lock each NAME-VERSION, and the newest versions of each NAME.

    A version of a server that is locked already changes only if it is named, because another
    library can change its behaviour, such as the sort order of PostgreSQL.
    """
    entries = read(path)
    for item in wanted:
        if not re.fullmatch(f"{_NAME}(-{_VERSION})?", item):
            raise BuildError(f"{item} is not NAME or NAME-VERSION. Names: {', '.join(RECIPES)}.")
        name, _, named = item.partition("-")
        recipe = RECIPES[name]
        former = [key.partition("-")[2] for key in entries if key.startswith(f"{name}-")]
        if not recipe.server:
            entries = {key: one for key, one in entries.items() if not key.startswith(f"{name}-")}
        for series in [named] if named else recipe.series:
            version, entry = (
                _released(recipe, series, former) if recipe.release else _solved(recipe, series)
            )
            if version == named or f"{name}-{version}" not in entries:
                entries[f"{name}-{version}"] = entry
    plain = _ENTRIES.dump_python(entries, exclude_defaults=True)
    path.write_text(json.dumps(plain, indent=2, sort_keys=True) + "\n")


def _solved(recipe: Recipe, series: str) -> tuple[str, Entry]:
    """Return the newest version of a series on conda-forge or PyPI, with all that it needs."""
    entry = Entry(packages=solve([spec.format(series) for spec in recipe.specs]))
    versions = {one.name: one.version for one in map(Package.parse, entry.packages)}
    if recipe.wheels:
        with tempfile.TemporaryDirectory() as folder:
            requires = ["--no-deps", *(wheel.format(series) for wheel in recipe.wheels)]
            tools.download(Path(folder), PATRONI_PYTHON, tools.LINUX, requires)
            for wheel in sorted(Path(folder).iterdir()):
                name, version, _ = wheel.name.split("-", 2)
                digest = tools.sha256(wheel)
                entry.wheels.append(f"{name}=={version} --hash=sha256:{digest}")
                versions[name] = version
    program = re.split("[ =]", (recipe.wheels or recipe.specs)[0])[0]
    return versions[program], entry


def _released(recipe: Recipe, series: str, former: Sequence[str]) -> tuple[str, Entry]:
    """Return the release X.Y.Z, or the last release of the series X.Y."""
    patches = [int(one.split(".")[-1]) for one in former if one.startswith(f"{series}.")]
    following = (f"{series}.{patch}" for patch in count(max(patches, default=0)))
    last = None
    for version in [series] if series.count(".") > 1 else following:
        if not (digest := _published_digest(recipe.release.format(version))):
            break
        last = version, Entry(release=digest)
    if not last:
        raise BuildError(f"There is no release {recipe.release.format(version)}.")
    return last


def _published_digest(url: str) -> str | None:
    folder, _, file = url.rpartition("/")
    try:
        with requests.get(f"{folder}/SHA256SUMS", stream=True, timeout=30) as answer:
            if answer.status_code == 404:
                return None
            answer.raise_for_status()
            sums = b"".join(islice(answer.iter_content(1024), 1024)).decode(errors="replace")
    except requests.RequestException as error:
        raise BuildError(
            f"Cannot download {folder}/SHA256SUMS: {error}\nThe lock file is unchanged."
            " To renew the other runtimes, name them: ./package lock NAME..."
        ) from None
    if not (found := re.search(rf"^([0-9a-f]{{64}}) [ *]{re.escape(file)}$", sums, re.MULTILINE)):
        raise BuildError(f"{folder}/SHA256SUMS has no line for {file}.")
    return found[1]
