"""The entry point of `holdfast-scheduler`."""

import os
import sys

from holdfast.daemon import gc_tuning

# To find its plugins, pydantic would read the metadata of all installed packages.
os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "__all__")
# structlog imports `rich` if it can, for tracebacks that our log does not use.
sys.modules.setdefault("rich", None)  # type: ignore[arg-type]
try:
    with gc_tuning.importing():
        from holdfast.daemon.command import main
finally:
    if sys.modules["rich"] is None:
        del sys.modules["rich"]

__all__ = ["main"]

if __name__ == "__main__":
    main()
