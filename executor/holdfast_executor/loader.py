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
from types import ModuleType

TYPE_CHECKING = False
if TYPE_CHECKING:
    from importlib.machinery import ModuleSpec
else:
    ModuleSpec = type(sys.__spec__)  # without the import of `importlib`

SOURCES, BYTE_CODE = "sources", "byte-code"
"""The files next to this one in the archive. Each has an index in the format of `marshal`, and then
the contents of the modules. For the name of a module the index has its file name, the distance of
its content from the end, its size, and whether `zlib` has compressed it. The modules of a plain
start come first.
"""
ADDED_BYTE_CODE = f"{BYTE_CODE}-{sys.hexversion:x}"
"""The byte code for this Python in an archive that another Python has built."""


class Loader:
    """Finds and loads modules: an entry of `sys.meta_path`."""

    def __init__(self, packed: bytes, are_compiled: bool) -> None:
        self._index: dict[str, tuple[str, int, int, bool]] = marshal.loads(packed)
        self._packed = memoryview(packed)
        self._are_compiled = are_compiled

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        if name not in self._index:
            return None
        is_package = self._index[name][0].endswith("/__init__.py")
        return ModuleSpec(name, self, is_package=is_package)  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create the module."""

    def exec_module(self, module: ModuleType) -> None:
        file, from_end, size, is_compressed = self._index[module.__name__]
        stored = self._packed[-from_end:][:size]
        content = zlib.decompress(stored) if is_compressed else stored
        if self._are_compiled:
            code = marshal.loads(content)
        else:
            code = compile(content, file, "exec", dont_inherit=True)
        exec(code, module.__dict__)

    def free_imported(self) -> None:
        """Free the contents before the first module that is not imported yet."""
        needed = (entry[1] for name, entry in self._index.items() if name not in sys.modules)
        self._packed = memoryview(bytes(self._packed[-max(needed, default=0) :]))


def _install() -> None:
    # `zipimport` takes the byte code of this file only if it is for this Python.
    code = BYTE_CODE if __file__.endswith(".pyc") else ADDED_BYTE_CODE
    folder, read = os.path.dirname(__file__), __spec__.loader.get_data  # type: ignore[union-attr]
    try:
        loader = Loader(read(os.path.join(folder, code)), are_compiled=True)
    except OSError:  # the archive has no byte code for this Python
        loader = Loader(read(os.path.join(folder, SOURCES)), are_compiled=False)
    sys.meta_path.insert(0, loader)


if __name__ == "holdfast_executor":
    _install()
