"""Packs the programs that agents run: the executor, the backup program and the storage program.

Agents have nothing of Holdfast installed, so each program is a zip archive for Python 3.8 or later.
The same sources give the same bytes. The executor's bytes also depend on the version of Python.
"""

import hashlib
import importlib.util
import io
import os
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import holdfast_executor

CEPH_PYTHON = "/usr/bin/python3"
"""Runs the storage program. It has Ceph's bindings, which are not in the Python Package Index."""

KEPT = Path(importlib.util.cache_from_source(__file__)).with_suffix(".executor")
"""Caches the executor beside Python's own byte code, which saves half a second at each start."""

_HOLDFAST, _EXECUTOR = Path(__file__).parent, Path(holdfast_executor.__file__).parent
_TIMESTAMP = (1980, 1, 1, 0, 0, 0)
_FAST_IMPORTS = b"from holdfast_executor.contract import archive_import\narchive_import.install()\n"
_PREFER_RUNTIME = b"""from importlib.util import MAGIC_NUMBER
__path__.insert(0, f"{__spec__.loader.archive}/{MAGIC_NUMBER.hex()}/{__name__}")
"""
"""Makes the Python of the runtimes use its own byte code, which halves the CPU time of its start,
from 400 ms to 200 ms. The folder has no sources, so it is named by the code's magic number."""


@dataclass(frozen=True, slots=True)
class Program:
    """A packed program."""

    content: bytes

    @property
    def sha256(self) -> str:
        return hashlib.sha256(self.content).hexdigest()

    def write(self, path: Path) -> Path:
        """Write the program to an executable file, and return its path."""
        path.write_bytes(self.content)
        path.chmod(0o755)
        return path


def pack(
    files: Mapping[str, bytes],
    python: str = "/usr/bin/env python3",
    compression: int = zipfile.ZIP_STORED,
) -> Program:
    """Return the archive of the files, with the interpreter in its first line."""
    stream = io.BytesIO()
    stream.write(f"#!{python}\n".encode())
    with zipfile.ZipFile(stream, "w") as archive:
        for name, content in sorted(files.items()):
            archive.writestr(zipfile.ZipInfo(name, _TIMESTAMP), content, compression)
    return Program(stream.getvalue())


def executor(kept: Path = KEPT, runtime: tuple[str, Path] | None = None) -> Program:
    """Return the executor. A `kept` file that is damaged or outdated is replaced.

    `runtime` is the name and the path of a second Python that gets byte code. If that Python does
    not run here, this raises OSError or CalledProcessError.
    """
    sources = executor_sources()
    if runtime:
        kept = kept.with_suffix(f".{runtime[0]}{kept.suffix}")
    inputs = sys.version.encode() + Path(__file__).read_bytes() + pack(sources).content

    def checksum(content: bytes) -> bytes:
        return hashlib.sha256(inputs + content).hexdigest().encode()

    with suppress(OSError):  # nothing is cached
        found, _, content = kept.read_bytes().partition(b"\n")
        if found == checksum(content):
            return Program(content)
    files = sources | _byte_code(sources, Path(sys.executable))
    if runtime:
        compiled = _byte_code(sources, runtime[1])
        files |= {f"{code[:4].hex()}/{name}": code for name, code in compiled.items()}
    program = pack(files, compression=zipfile.ZIP_DEFLATED)
    if not sys.dont_write_bytecode:
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW
        # The installation may belong to another user.
        with suppress(OSError), open(os.open(kept, flags, 0o644), "wb") as file:
            file.write(checksum(program.content) + b"\n" + program.content)
    return program


@cache
def storage() -> Program:
    """Return the volume driver, which also carries out the scheduler's requests to Ceph.

    It is not compressed, because every release recognizes a driver by a text in it.
    """
    return pack(storage_sources(), f"{CEPH_PYTHON} -I")


@cache
def backup() -> Program:
    """Return the program that backs up and restores."""
    safe_files = _read(_EXECUTOR, "safe_files.py", "volumes/__init__.py", "volumes/paths.py")
    return pack(_agent_sources("backup") | _read(_HOLDFAST, "releases.py") | safe_files)


def backup_starter() -> str:
    """Return the text for `python3 -c` that fetches the backup program by its digest, and runs it.

    To an executor that is an ordinary command, so the executors of earlier releases run it too.
    """
    download = (_HOLDFAST / "agent/backup/download.py").read_text("utf-8")
    return (
        f"{download}\n"
        f'make_importable("{backup().sha256}")\n'
        "from holdfast.agent.backup.main import run\n"
        "run(sys.argv[1:])\n"
    )


def executor_sources() -> dict[str, bytes]:
    """Return the files of the executor, by their paths in its archive."""
    files = _read(_EXECUTOR, "**/*.py")
    files["__main__.py"] = files.pop("holdfast_executor/__main__.py")
    files["holdfast_executor/__init__.py"] += _PREFER_RUNTIME + _FAST_IMPORTS
    return files


def storage_sources() -> dict[str, bytes]:
    """Return the files of the storage program, by their paths in its archive."""
    main = b"from holdfast.agent.ceph.main import main\nmain()\n"
    return _agent_sources("ceph") | {"__main__.py": main}


def _agent_sources(name: str) -> dict[str, bytes]:
    files = _read(_HOLDFAST, "__init__.py", "agent/__init__.py", f"agent/{name}/**/*.py")
    files["holdfast/__init__.py"] += _FAST_IMPORTS
    return files | _read(_EXECUTOR, "__init__.py", "contract/*.py", "linux/*.py")


def _read(package: Path, *patterns: str) -> dict[str, bytes]:
    files = (file for pattern in patterns for file in package.glob(pattern))
    return {file.relative_to(package.parent).as_posix(): file.read_bytes() for file in files}


def _byte_code(sources: Mapping[str, bytes], python: Path) -> dict[str, bytes]:
    """Return a .pyc file for each source. An agent with another version of Python ignores them.

    A new process compiles them, because the bytes depend on what a process has done before.
    """
    with tempfile.TemporaryDirectory(prefix="holdfast-") as folder:
        for name, source in sources.items():
            Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
            Path(folder, name).write_bytes(source)
        command = (str(python.absolute()), "-ISB", "-m", "compileall", "-q", "-b")
        options = ("--invalidation-mode", "unchecked-hash")
        subprocess.run([*command, *options, *sorted(os.listdir(folder))], cwd=folder, check=True)
        return {f"{name}c": Path(folder, f"{name}c").read_bytes() for name in sources}
