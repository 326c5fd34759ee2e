"""The two versions of restic that tests run: Debian's, and conda-forge's current one.

Import the fixture `restic` to run a test with both. With the current one it is marked `slow`.
"""

import os
import shutil
from pathlib import Path

import pytest

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
CURRENT = CACHE / "holdfast/conda-forge/bin"
"""Where `./setup --test-all` puts restic and rclone."""


def current(name):
    """Return the path of a program from conda-forge, or skip the test."""
    if not (CURRENT / name).exists():
        pytest.skip(f"needs {name} from conda-forge: run ./setup --test-all")
    return str(CURRENT / name)


@pytest.fixture(params=["debian", pytest.param("current", marks=pytest.mark.slow)])
def restic(request, monkeypatch):
    """The path of restic, which is also the one that the PATH has first."""
    if request.param == "current":
        monkeypatch.setenv("PATH", f"{Path(current('restic')).parent}:{os.environ['PATH']}")
    return shutil.which("restic") or pytest.skip("needs restic")
