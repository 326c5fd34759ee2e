"""The Holdfast executor, as a package in its archive: imports its modules from memory.

`archive.build` packs this file as the package's `__init__.py`. The first import reads all modules
at once. So a later import needs no file descriptor, and nothing that happens to the archive can
change or prevent it.
"""

from __future__ import annotations

import marshal
import os
import sys
import zlib
from importlib.machinery import ModuleSpec
from types import ModuleType

SOURCES, BYTE_CODE = "sources", "byte-code"
"""The files next to this one in the archive. Each has a dictionary in the format of `marshal`: for
the name of a module its file name and its content, compressed by `zlib`.
"""


class Loader:
    """Finds and loads modules: an entry of `sys.meta_path`."""

    def __init__(self, modules: dict[str, tuple[str, bytes]], are_compiled: bool) -> None:
        self._modules = modules
        self._are_compiled = are_compiled

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        if name not in self._modules:
            return None
        is_package = self._modules[name][0].endswith("/__init__.py")
        return ModuleSpec(name, self, is_package=is_package)  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create the module."""

    def exec_module(self, module: ModuleType) -> None:
        file, packed = self._modules[module.__name__]
        content = zlib.decompress(packed)
        if self._are_compiled:
            code = marshal.loads(content)
        else:
            code = compile(content, file, "exec", dont_inherit=True)
        exec(code, module.__dict__)


def _install() -> None:
    # `zipimport` takes the byte code of this file only if it is for this Python.
    code_fits = __file__.endswith(".pyc")
    path = os.path.join(os.path.dirname(__file__), BYTE_CODE if code_fits else SOURCES)
    content = __spec__.loader.get_data(path)  # type: ignore[union-attr]
    sys.meta_path.insert(0, Loader(marshal.loads(content), code_fits))


if __name__ == "holdfast_executor":
    _install()
