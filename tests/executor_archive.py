"""The executor as a file, for tests that start it without a scheduler."""

import shutil
import subprocess

from holdfast import programs
from holdfast_executor.contract import ARCHIVE_NAME


def build(folder):
    return programs.executor().write(folder / ARCHIVE_NAME)


def digest(path):
    return programs.Program(path.read_bytes()).sha256


def working_pythons() -> list[str]:
    """Older interpreters on the path that really start."""
    found = []
    for minor in range(8, 14):
        path = shutil.which(f"python3.{minor}")
        if path and not subprocess.run([path, "-V"], capture_output=True, check=False).returncode:
            found.append(path)
    return found
