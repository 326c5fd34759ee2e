"""The packages of releases, each built once by its own `./package build`, for the example's URL."""

import fcntl
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from holdfast_playground.library import cache_directory
from tests.releases.install import ROOT, installed

FILES = "http://files.example:8000"
BUILD = f"./package build dist --url {FILES}"
PACKAGE = ["env", f"PYTHONPATH={ROOT / 'universe-package'}", sys.executable, "-m"]
PACKAGE += ["holdfast_package"]
"""What `./package` runs in a checkout that is set up."""


def of_release(release):
    """Return a folder in the user's cache with `dist`, `deploy` and `services` of the release."""
    source = installed(release).source
    folder = cache_directory().parent / "tests" / f"package-{release}-{release.commit[:8]}"
    with Path(f"{folder}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            with tempfile.TemporaryDirectory(dir=folder.parent) as scratch:
                checkout = shutil.copytree(source, Path(scratch) / "checkout", symlinks=True)
                environment = {k: v for k, v in os.environ.items() if k != "PYTHONPATH"}
                subprocess.run(shlex.split(BUILD), cwd=checkout, env=environment, check=True)
                kept = Path(scratch) / "kept"
                kept.mkdir()
                for name in ("dist", "deploy", "services", "private"):
                    if (checkout / name).exists():  # 0.1.0 makes no credentials
                        (checkout / name).rename(kept / name)
                kept.rename(folder)
    return folder


def of_this_code(folder):
    """Build into `dist` and `private` of the folder, and return it."""
    words = [*PACKAGE, *shlex.split(BUILD)[1:], "--private", "private"]
    subprocess.run(words, cwd=folder, check=True)
    return folder


def copy(build, checkout, url):
    """Copy what a build has into a checkout, as if it had been made for `url`."""
    shutil.copytree(build, checkout, dirs_exist_ok=True)
    for file in checkout.glob("*/*.json"):
        file.write_text(file.read_text().replace(FILES, url))
