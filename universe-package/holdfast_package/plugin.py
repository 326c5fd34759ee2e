"""Builds the plugin for the command line of DC/OS: a ZIP for each system that `dcos` supports.

`dcos` unpacks it once, when it is installed. So commands start as fast as `holdfast`.
"""

import io
import os
import tarfile
import zipfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from holdfast_package import plugin_program
from holdfast_package.runtimes.recipes import PYTHON

PACKAGES: Final = ("cli/holdfast_cli", "scheduler/holdfast", "executor/holdfast_executor")
REQUIRES: Final = ("click", "colorama", "distlib", "requests", "rich", "sseclient-py", "wsproto")
"""Libraries for all systems. `colorama` (needed by click) and `distlib` (contains the launcher of
programs) are for Windows only.
"""

READING_REQUIRES: Final = ("cronsim", "immutables", "jsonschema", "pydantic", "PyYAML", "pyre2")
"""Additional libraries to read definitions and packages. Most are compiled, and not all exist for
macOS.
"""

PROGRAMS: Final = {
    "linux": "bin/dcos-holdfast",
    "darwin": "bin/dcos-holdfast",
    "windows": "Scripts/dcos-holdfast.exe",  # `dcos` before 0.7 looks for it here
}
_TIME: Final = (1980, 1, 1, 0, 0, 0)
_TOML: Final = """\
schema_version = 1
name = "holdfast"

[[commands]]
name = "holdfast"
path = "{program}"
description = "Operate a stateful service run by Holdfast"
"""


def build(root: Path, libraries: Path, reading: Path, python: Path) -> Mapping[str, bytes]:
    """Return the plugin for each system, from the packages in the checkout `root`.

    `libraries` is a folder with the wheels of REQUIRES. `reading` has those of READING_REQUIRES for
    the runtime `python`, which the plugin for Linux contains.
    """
    completion = Path(__file__).with_name("plugin_completion.sh").read_bytes()
    files = {"completion/bash/holdfast.sh": completion, **_unpacked(libraries, "lib")}
    for package in PACKAGES:
        files |= {f"lib/{name}": content for name, content in _files(root / package)}
    program = Path(plugin_program.__file__).read_bytes()
    for_linux = {
        **_unpacked(reading, f"lib/{PYTHON}"),
        **dict(_runtime(python)),
        "bin/main.py": program,
        PROGRAMS["linux"]: Path(__file__).with_name("plugin_linux.sh").read_bytes(),
    }
    launcher = files["lib/distlib/t64.exe"]
    files = {name: content for name, content in files.items() if "/distlib/" not in name}
    return {
        system: zipped(
            {
                **files,
                name: windows_program(launcher, program) if name.endswith(".exe") else program,
                "plugin.toml": _TOML.format(program=name).encode(),
                **(for_linux if system == "linux" else {}),
            },
            executable=(name, "python/bin/"),
        )
        for system, name in PROGRAMS.items()
    }


def zipped(files: Mapping[str, bytes], executable: tuple[str, ...] = ()) -> bytes:
    """Pack files by name, reproducibly. `executable` has the beginnings of programs' names."""
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        for name, content in sorted(files.items()):
            info = zipfile.ZipInfo(name, _TIME)
            info.external_attr = (0o100755 if name.startswith(executable) else 0o100644) << 16
            info.create_system = 3
            info.compress_type = zipfile.ZIP_DEFLATED
            archive.writestr(info, content)
    return packed.getvalue()


def windows_program(launcher: bytes, program: bytes) -> bytes:
    """Make an .exe of a Python program: a launcher, the name of the Python to start, and the
    program.

    `py` is part of every installation of Python, and chooses the newest version.
    """
    return launcher + b"#!py.exe -3\n" + zipped({"__main__.py": program})


def _files(package: Path) -> Iterator[tuple[str, bytes]]:
    """Return the files of a package by their relative names."""
    for folder, _, names in os.walk(package, followlinks=True):  # the ready-made services
        for file in (Path(folder) / name for name in names):
            if "__pycache__" not in file.parts:
                yield file.relative_to(package.parent).as_posix(), file.read_bytes()


def _runtime(python: Path) -> Iterator[tuple[str, bytes]]:
    """Return the files of Python's archive. A link becomes a file, as `dcos` unpacks no links."""
    with tarfile.open(python) as archive:
        for member in archive:
            if file := archive.extractfile(member):
                yield f"python/{member.name}", file.read()


def _unpacked(wheels: Path, folder: str) -> dict[str, bytes]:
    """Return the libraries in the wheels, by their names in the folder."""
    found = {}
    for wheel in wheels.glob("*.whl"):
        with zipfile.ZipFile(wheel) as archive:
            for name in archive.namelist():
                if not name.endswith("/") and ".data/" not in name:
                    found[f"{folder}/{name}"] = archive.read(name)
    return found
