"""The entry point of `holdfast-scheduler`."""

import os

from holdfast.daemon import gc_tuning

# To find its plugins, pydantic would read the metadata of all installed packages.
os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "__all__")
with gc_tuning.importing():
    from holdfast.daemon.command import main

__all__ = ["main"]

if __name__ == "__main__":
    main()
