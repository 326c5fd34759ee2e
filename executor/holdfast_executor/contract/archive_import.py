"""Makes imports from an archive faster: `zipimport` loads each module once more, for its name."""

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
