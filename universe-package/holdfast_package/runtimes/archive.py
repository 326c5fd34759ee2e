"""Builds the archive of one runtime from its recipe and its entry in the lock file."""

import gzip
import inspect
import shutil
import sys
import tarfile
import tempfile
import zlib
from collections.abc import Sequence
from pathlib import Path

from holdfast.conda import relocate
from holdfast.conda.cache import cached, download
from holdfast.conda.packages import Package, fetch
from holdfast_package import tools
from holdfast_package.runtimes import recipes
from holdfast_package.runtimes.lock import Entry

_NOTICE = """\
This archive has files of the packages below, as conda-forge built them. Debugging information was
removed, and the paths of time zones and terminals were changed. Each package's folder has its
licence texts. For a package under the GPL or LGPL, the folder `recipe` has the URL and the digest
of its source code, with conda-forge's patches and build scripts.
"""


def build(runtime: str, entry: Entry, supplied: Path | None = None) -> Path:
    """Return NAME-VERSION.tar.gz in the user's cache. `supplied` replaces the makers' archive."""
    name, _, version = runtime.partition("-")
    recipe = recipes.RECIPES[name]
    digest = tools.sha256(supplied) if supplied else entry.release
    if digest != entry.release:
        print(f"Warning: {supplied} is not the locked release of {runtime}.", file=sys.stderr)

    def fill(result: Path) -> None:
        print(f"Building {runtime}", file=sys.stderr)
        folder = result / "files"
        (folder / "licenses").mkdir(parents=True)
        if recipe.release:
            release = supplied or _download(runtime, recipe.release.format(version), digest)
            _add_release(release, recipe.files, folder)
            _add_common_licenses(recipe.license, folder / "licenses")
        else:
            packages = [Package.parse(line) for line in entry.packages]
            used = relocate.copy(packages, recipe.files, folder / recipe.below)
            _add_licenses(used, folder / "licenses")
        if entry.wheels:
            _add_wheels(entry.wheels, folder)
        recipe.finish(folder)
        _pack(folder, result / f"{runtime}.tar.gz")
        shutil.rmtree(folder)

    code = [inspect.getsource(module) for module in (relocate, recipes, sys.modules[__name__])]
    return cached(runtime, (entry, digest, code), fill) / f"{runtime}.tar.gz"


def _download(runtime: str, url: str, digest: str) -> Path:
    remedy = f"Get that file in another way, and add `--archive {runtime}=FILE` to ./package build."
    return cached("release", digest, lambda to: download(url, digest, to / "file", remedy)) / "file"


def _add_release(release: Path, programs: Sequence[str], folder: Path) -> None:
    """Take the programs out of the makers' archive, whatever folder has them."""
    missing = set(programs)
    (folder / "bin").mkdir()
    try:
        with tarfile.open(release) as archive:
            for member in archive:
                name = Path(member.name).name
                if name in missing and member.isfile() and (file := archive.extractfile(member)):
                    with (folder / "bin" / name).open("wb") as program:
                        shutil.copyfileobj(file, program)
                    (folder / "bin" / name).chmod(0o755)
                    missing.remove(name)
    except tarfile.TarError, EOFError, zlib.error, gzip.BadGzipFile:
        raise tools.BuildError(f"{release} is not a complete tar archive. Get it again.") from None
    if missing:
        lacking = ", ".join(sorted(missing))
        raise tools.BuildError(f"{release} lacks {lacking}. Give the release for Linux on x86-64.")


def _add_licenses(packages: Sequence[Package], folder: Path) -> None:
    for package in packages:
        parts = {"info/licenses": ".", "share/licenses": "."}
        if "GPL" in package.license:
            parts["info/recipe"] = "recipe"
        for part, place in parts.items():
            if (source := fetch(package) / part).exists():
                shutil.copytree(source, folder / package.name / place, dirs_exist_ok=True)
    lines = "".join(f"{package.file}: {package.license}\n" for package in packages)
    (folder / "README").write_text(f"{_NOTICE}\n{lines}")
    _add_common_licenses(lines, folder)


def _add_common_licenses(names: str, folder: Path) -> None:
    """Add the texts that some downloads only name, as those of etcd and libgcc do."""
    for text in (tools.ROOT / "universe-package/licenses").iterdir():
        if text.stem in names:
            shutil.copy(text, folder)


def _add_wheels(wheels: Sequence[str], folder: Path) -> None:
    """Unpack the wheels into the runtime's own Python. pip checks their digests."""
    (library,) = folder.glob("*/lib/python3.*")
    with tempfile.TemporaryDirectory() as scratch:
        Path(scratch, "locked").write_text("\n".join(wheels))
        options = ("--no-deps", "--require-hashes", f"--requirement={scratch}/locked")
        tools.download(Path(scratch), library.name.removeprefix("python"), tools.LINUX, options)
        for wheel in sorted(Path(scratch).glob("*.whl")):
            shutil.unpack_archive(wheel, library / "site-packages", "zip")
    with (folder / "licenses/README").open("a") as notice:
        notice.write("\nThese wheels have their licence texts in site-packages/*.dist-info.")
        notice.write(" PyPI has their source code.\n\n" + "\n".join(wheels) + "\n")


def _pack(folder: Path, path: Path) -> None:
    """Write the content of a folder as .tar.gz, without times and owners."""

    def plain(info: tarfile.TarInfo) -> tarfile.TarInfo:
        info.uid = info.gid = info.mtime = 0
        info.uname = info.gname = ""
        info.mode = 0o755 if info.mode & 0o100 else 0o644
        return info

    with (
        gzip.GzipFile(path, "wb", compresslevel=6, mtime=0) as packed,
        tarfile.open(fileobj=packed, mode="w", format=tarfile.GNU_FORMAT) as archive,
    ):
        for part in sorted(folder.iterdir()):
            archive.add(part, part.name, filter=plain)
