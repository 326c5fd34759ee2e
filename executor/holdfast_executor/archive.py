"""Builds the executor as one file for Python 3.8 or later.

It contains the sources and their byte code: an agent with the same minor version of Python starts
faster; others use the sources. Each start copies the file and computes its digest, so it is
compressed, except for the byte code that each start needs.
"""

from __future__ import annotations

import hashlib
import importlib.util
import marshal
import os
import sys
import zipfile
import zlib
from collections.abc import Callable, Mapping
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import CodeType
from typing import Any

from holdfast_executor.contract import ARCHIVE_NAME
from holdfast_executor.loader import ADDED_BYTE_CODE, BYTE_CODE, SOURCES

_TIMESTAMP = (1980, 1, 1, 0, 0, 0)
_MAIN = "import sys\nfrom holdfast_executor.main import main\nsys.exit(main())\n"
_INIT = "holdfast_executor/__init__.py"
_FASTEST = 1
"""The level of compression: a scheduler builds the archive at each start."""
_CHARACTERS = [sys.intern(chr(number)) for number in range(256)]
"""Keeps them interned, for `_byte_code`."""
_ON_DEMAND = """
    __main__ attached_container attached_process bootstrap check_output container_check
    container_runner downloads drills entered_container nested operator_api progress runtimes
    session sessions tls transfer unpack websocket
    contract.archive_import contract.downloads contract.drill contract.mustache contract.progress
    contract.session_order contract.start_command volumes.snapshot_keys
"""


def build(destination: Path) -> Path:
    """Write the archive into the folder `destination` and return its path.

    The same sources and the same Python give the same bytes. An existing file is replaced
    atomically.
    """
    return pack(sources(), destination)


def sources() -> dict[str, bytes]:
    """Return the files of the package as agents get it, by their paths."""
    package = Path(__file__).parent
    found = {
        source.relative_to(package.parent).as_posix(): source.read_bytes()
        for source in package.rglob("*.py")
        if source != Path(__file__)
    }
    found[_INIT] = found.pop("holdfast_executor/loader.py")
    return found


def pack(files: Mapping[str, bytes], destination: Path) -> Path:
    """Do what `build` does, with these sources."""
    modules = {name: files[name] for name in sorted(files.keys() - {_INIT})}
    code = {name: _byte_code(name, source) for name, source in modules.items()}
    entries = {
        "__main__.py": _MAIN.encode(),
        _INIT: files[_INIT],
        f"{_INIT}c": compiled(_INIT, files[_INIT]),
        f"holdfast_executor/{BYTE_CODE}": _for_loader(code, is_on_demand),
        f"holdfast_executor/{SOURCES}": _for_loader(modules, lambda _module: True),
    }
    destination.mkdir(parents=True, exist_ok=True)
    path = destination / ARCHIVE_NAME
    partial = destination / f".{ARCHIVE_NAME}.{os.getpid()}"
    with open(partial, "wb") as stream:
        stream.write(b"#!/usr/bin/env python3\n")
        with zipfile.ZipFile(stream, "w") as archive:
            for name, content in entries.items():
                info = zipfile.ZipInfo(name, _TIMESTAMP)
                info.external_attr = 0o644 << 16
                info.create_system = 3
                archive.writestr(info, content)
    partial.chmod(0o755)
    partial.replace(path)
    return path


def add_byte_code(path: str) -> None:
    """Add the byte code of this Python to an archive that another Python has built."""
    code = {name: _byte_code(name, text) for name, text in sorted(sources().items())}
    del code[_INIT]
    with zipfile.ZipFile(path, "a") as archive:
        info = zipfile.ZipInfo(f"holdfast_executor/{ADDED_BYTE_CODE}", _TIMESTAMP)
        archive.writestr(info, _for_loader(code, is_on_demand))


def is_on_demand(module: str) -> bool:
    """Return whether a plain task starts without that module of the executor."""
    name = module.partition(".")[2]
    return not {name, name.partition(".")[0]}.isdisjoint(_ON_DEMAND.split())


def digest(path: Path) -> str:
    """Return the sha256 of a file in hexadecimal."""
    return hashlib.sha256(path.read_bytes()).hexdigest()


def compiled(name: str, source: bytes) -> bytes:
    """Return byte code in the unchecked hash-based format of PEP 552, which contains no time."""
    flags = (1).to_bytes(4, "little")
    header = importlib.util.MAGIC_NUMBER + flags + importlib.util.source_hash(source)
    return header + _byte_code(name, source)


def _code(name: str, source: bytes) -> CodeType:
    """Compile the source. For a file of this installation, use Python's cache as an import does."""
    file = Path(__file__).parent.parent / name
    if not sys.flags.optimize and file.is_file() and file.read_bytes() == source:
        cached = SourceFileLoader(name, str(file)).get_code(name)
        if cached is not None:
            return _named(cached, name)
    return compile(source, name, "exec", dont_inherit=True, optimize=0)


def _named(code: CodeType, name: str) -> CodeType:
    inner = (_named(each, name) if isinstance(each, CodeType) else each for each in code.co_consts)
    return code.replace(co_filename=name, co_consts=tuple(inner))


def _byte_code(name: str, source: bytes) -> bytes:
    """Return the code in the latest version of marshal, which loads almost twice as fast.

    That version records which objects are shared, and which strings are interned. So it gets a
    copy, which shares only names and single characters with the process, and all are interned.
    """
    unshared = marshal.dumps(_swap_slices(_code(name, source)), 2)
    copy = _swap_slices(marshal.loads(unshared))
    return marshal.dumps(copy)


def _swap_slices(value: Any) -> Any:
    """Turn constant slices into lists, or back. Python 3.14 has them, and marshal 2 does not."""
    if isinstance(value, CodeType) and sys.version_info >= (3, 14):
        return value.replace(co_consts=_swap_slices(value.co_consts))
    if isinstance(value, tuple):
        return tuple(map(_swap_slices, value))
    if isinstance(value, slice):
        return [value.start, value.stop, value.step]
    return slice(*value) if isinstance(value, list) else value


def _for_loader(contents: Mapping[str, bytes], compresses: Callable[[str], bool]) -> bytes:
    index, parts, from_end = {}, [], 0
    for file in sorted(contents, key=lambda each: not is_on_demand(_module_name(each))):
        module, content = _module_name(file), contents[file]
        is_compressed = compresses(module)
        stored = zlib.compress(content, _FASTEST) if is_compressed else content
        from_end += len(stored)
        index[module] = file, from_end, len(stored), is_compressed
        parts.append(stored)
    return b"".join([marshal.dumps(index, 2), *reversed(parts)])


def _module_name(file: str) -> str:
    module = file[: -len(".py")]
    return (os.path.dirname(file) if module.endswith("/__init__") else module).replace("/", ".")
