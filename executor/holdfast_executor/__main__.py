"""Starts the executor from its archive, or with `python3 -m holdfast_executor`."""

import sys

from holdfast_executor.main import main

if __name__ == "__main__":
    sys.exit(main())
