"""Packs the storage program into one executable file.

It runs with the system's Python, which has Ceph's bindings: they are not in the Python Package
Index.
"""

import io
import zipfile
from functools import cache
from pathlib import Path

import holdfast_executor.contract
from holdfast import __version__
from holdfast_executor.archive import compiled

PYTHON = "/usr/bin/python3"

_TIMESTAMP = (1980, 1, 1, 0, 0, 0)
_MAIN = "from holdfast.agent.ceph.main import main\nmain()\n"


def sources() -> dict[str, bytes]:
    """Return the files of the program by their paths in it."""
    root, contract = Path(__file__).parent.parent, Path(holdfast_executor.contract.__file__).parent
    packages = ("holdfast/agent", "holdfast_executor")
    found = {f"{name}/__init__.py": b"" for name in (*packages, "holdfast_executor/contract")}
    found["__main__.py"] = _MAIN.encode()
    found["holdfast/__init__.py"] = f"__version__ = {__version__!r}\n".encode()
    for name in ("replicated", "encryption", "archive_import", "lazy_re", "light_typing"):
        found[f"holdfast_executor/contract/{name}.py"] = (contract / f"{name}.py").read_bytes()
    for folder in ("agent/ceph/rules", "agent/ceph"):
        for file in (root / folder).glob("*.py"):
            found[f"holdfast/{folder}/{file.name}"] = file.read_bytes()
    return found


@cache
def content() -> bytes:
    """Return the program. The same sources and the same Python give the same bytes.

    An agent with the same minor version of Python uses the byte code, and so starts faster.
    """
    stream = io.BytesIO()
    stream.write(f"#!{PYTHON} -I\n".encode())
    with zipfile.ZipFile(stream, "w") as archive:
        for name, source in sorted(sources().items()):
            archive.writestr(zipfile.ZipInfo(name, _TIMESTAMP), source)
            archive.writestr(zipfile.ZipInfo(f"{name}c", _TIMESTAMP), compiled(name, source))
    return stream.getvalue()


def write(path: Path) -> Path:
    """Write the program to `path`, and return that."""
    path.write_bytes(content())
    path.chmod(0o755)
    return path
