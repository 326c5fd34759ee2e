"""Keeps `zipimport` from compiling each module twice, the first time only to learn its file name.

Without this, an executor on an agent with another Python than the scheduler's needs 410 ms of CPU
to start, instead of 240 ms. That adds about a third to a deployment.
"""

from __future__ import annotations

import os
import sys
import zipimport


class Importer(zipimport.zipimporter):
    def get_filename(self, fullname: str) -> str:
        name = fullname.rpartition(".")[2]
        file = os.path.join(name, "__init__.py") if self.is_package(fullname) else f"{name}.py"
        return os.path.join(self.archive, self.prefix, file)


def install() -> None:
    """Use it for all imports from now on."""
    sys.path_hooks.insert(0, Importer)
    for path, finder in list(sys.path_importer_cache.items()):
        if isinstance(finder, zipimport.zipimporter):
            del sys.path_importer_cache[path]
