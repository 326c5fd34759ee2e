"""The entry point of `holdfast-scheduler`."""

from holdfast.daemon import gc_tuning

with gc_tuning.importing():
    from holdfast.daemon.command import main

__all__ = ["main"]

if __name__ == "__main__":
    main()
