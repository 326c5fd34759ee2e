#!/usr/bin/env python3
"""The program of the plugin for `dcos`. It is copied next to its libraries, not imported.

It can start with any Python version, and continues with one that is new enough.
"""

import os
import sys

OLDEST = (3, 14)
LIBRARIES = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(sys.argv[0]))), "lib")


def begin() -> None:
    """Run the command; if this Python is too old, with another one in PATH."""
    if sys.version_info < OLDEST:
        import shutil
        import subprocess

        for minor in range(OLDEST[1], OLDEST[1] + 10) if os.name == "posix" else ():
            newer = shutil.which(f"python3.{minor}")
            # pyenv has commands for versions that are not selected; these fail.
            if newer and subprocess.call([newer, "-c", ""], stderr=subprocess.DEVNULL) == 0:
                os.execv(newer, [newer, *sys.argv])
        this = "{} is {}.{}".format(sys.executable, *sys.version_info)
        sys.exit(f"Error: `dcos holdfast` needs Python 3.14 or later; {this}.")
    sys.dont_write_bytecode = False  # otherwise each command would compile them again
    # Compiled libraries exist only for the Python that the plugin for Linux contains.
    sys.path[:0] = [LIBRARIES, os.path.join(LIBRARIES, "{}.{}".format(*sys.version_info))]
    from holdfast_cli.dcos import main

    try:
        main()
    except ModuleNotFoundError as error:
        if (error.name or "").startswith("holdfast"):
            raise
        this = "Python {}.{}".format(*sys.version_info)
        sys.exit(
            "Error: `dcos holdfast` can read a svc.yml on Linux with glibc, on x86-64;"
            f" this is {this} on {sys.platform}. Nothing was changed."
        )


if __name__ == "__main__":
    begin()
