"""The entry point of `holdfast-scheduler`."""

import os

from holdfast import collector

# To find its plugins, pydantic would read the metadata of all installed packages.
os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "__all__")

with collector.paused():  # imports leave no garbage
    from holdfast.daemon.command import main

    collector.settle()

__all__ = ["main"]

if __name__ == "__main__":
    main()
