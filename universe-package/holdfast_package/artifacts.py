"""Builds the files of the package: scheduler, runtimes, services and command line, reproducibly.

The scheduler is a PEX file: one executable with all libraries, but without the interpreter. Nothing
is downloaded when a program starts.
"""

import ast
import gzip
import io
import shutil
import tarfile
import tempfile
import zipfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from holdfast import __version__
from holdfast_package import plugin
from holdfast_package.runtimes import bundle
from holdfast_package.runtimes.recipes import PYTHON
from holdfast_package.tools import LINUX, ROOT, download, run, sha256

_TESTED = "--constraint=constraints.txt"


@dataclass(frozen=True, slots=True)
class Artifact:
    """A file to serve, and the digest of its content in hexadecimal."""

    path: Path
    sha256: str


def build(destination: Path, supplied: Mapping[str, Path] | None = None) -> Mapping[str, Artifact]:
    """Write all artifacts into the folder: scheduler, runtimes, services, and each cli-SYSTEM.

    Downloads the wheels of the versions in constraints.txt, and what the lock file names,
    except for the `supplied` archives. Raises BuildError and FetchError.
    """
    runtimes = bundle.archives(supplied or {})
    (python,) = (file for file in runtimes if file.name.startswith("python-"))
    destination.mkdir(parents=True, exist_ok=True)
    paths = {
        "scheduler": destination / f"holdfast-scheduler-{__version__}.pex",
        "runtimes": destination / f"holdfast-runtimes-{__version__}.tar",
        "services": destination / f"holdfast-services-{__version__}.tar.gz",
        **{
            f"cli-{system}": destination / f"dcos-holdfast-{__version__}-{system}.zip"
            for system in plugin.PROGRAMS
        },
    }
    with tempfile.TemporaryDirectory(prefix="holdfast-package-") as scratch:
        folder = Path(scratch)
        shutil.copy(_scheduler(folder), paths["scheduler"])
        download(folder / "any", PYTHON, ("any",), (_TESTED, *plugin.REQUIRES))
        here = (_TESTED, "--no-index", f"--find-links={folder / 'wheels'}")  # the scheduler's
        download(folder / "linux", PYTHON, LINUX, (*here, *plugin.READING_REQUIRES))
        for system, content in plugin.build(ROOT, folder / "any", folder / "linux", python).items():
            paths[f"cli-{system}"].write_bytes(content)
    bundle.write(paths["runtimes"], runtimes)
    _write_archive(paths["services"], ROOT / "services")
    return {kind: Artifact(path, sha256(path)) for kind, path in paths.items()}


def _scheduler(folder: Path) -> Path:
    """Build the scheduler with its libraries, and the executor that agents fetch from it."""
    requires, wheels, path = _scheduler_requires(), folder / "wheels", folder / "scheduler.pex"
    _add_pure_immutables(wheels)
    download(wheels, PYTHON, LINUX, (_TESTED, f"--find-links={wheels}", *requires))
    # pex follows no links. Without these files the scheduler would take a ready-made definition
    # for the operator's own, and restart the tasks when a release changes it.
    shutil.copytree(
        ROOT / "services",
        folder / "linked" / "holdfast" / "ready_made" / "services",
        ignore=shutil.ignore_patterns("__pycache__"),
    )
    run(
        "pex",
        *requires,
        "--pre-resolved-dists",
        str(wheels),
        "--entry-point",
        "holdfast.daemon.main:main",
        "--package=holdfast@scheduler",
        "--package=holdfast_executor@executor",
        f"--sources-directory={folder / 'linked'}",
        f"--platform={LINUX[0]}-cp-{PYTHON}-cp{PYTHON.replace('.', '')}",
        f"--interpreter-constraint=CPython=={PYTHON}.*",
        "--python-shebang",
        "/usr/bin/env python3",
        "--no-compile",
        "--pex-root",
        str(folder / "pex-root"),
        "--output-file",
        str(path),
    )
    return path


def _add_pure_immutables(wheels: Path) -> None:
    """Make a wheel of `immutables` for Python 3.14, which has none, from its code in Python."""
    download(wheels, "3.13", LINUX, (_TESTED, "immutables"))
    (compiled,) = wheels.glob("immutables-*-cp313-*.whl")
    release, tag = compiled.name.partition("-cp313")[0], "py314-none-any"
    with zipfile.ZipFile(compiled) as wheel:
        names = [name for name in wheel.namelist() if not name.endswith((".so", "/"))]
        files = {name: wheel.read(name) for name in names}
    about = f"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: {tag}\n"
    files[f"{release}.dist-info/WHEEL"] = about.encode()
    files[f"{release}.dist-info/RECORD"] = "".join(f"{name},,\n" for name in names).encode()
    (wheels / f"{release}-{tag}.whl").write_bytes(plugin.zipped(files))
    compiled.unlink()


def _scheduler_requires() -> Sequence[str]:
    """Return the libraries that setup.py requires for the scheduler and its notifications."""
    lists: dict[Any, Any] = {}
    for node in ast.walk(ast.parse((ROOT / "setup.py").read_text())):
        match node:
            case ast.keyword(arg="install_requires", value=value):
                lists["install_requires"] = value
            case ast.keyword(arg="extras_require", value=ast.Dict(keys=keys, values=values)):
                lists |= zip(map(ast.unparse, filter(None, keys)), values, strict=True)
    calls = (lists["install_requires"], lists["'notify'"])
    return [ast.literal_eval(name) for call in calls for name in call.args]


def _write_archive(path: Path, folder: Path) -> None:
    """Write a folder as .tar.gz, without times and owners."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=tarfile.PAX_FORMAT) as archive:
        for file in sorted(folder.rglob("*")):
            if file.is_file() and "__pycache__" not in file.parts:
                info = tarfile.TarInfo(str(file.relative_to(folder.parent)))
                content = file.read_bytes()
                info.size, info.mode = len(content), 0o644
                archive.addfile(info, io.BytesIO(content))
    path.write_bytes(gzip.compress(packed.getvalue(), mtime=0))
