"""The packages of releases, each built once by its own `./package build`, for the example's URL."""

import fcntl
import os
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path

from holdfast_playground.library import cache_directory
from tests import runtimes
from tests.releases.install import installed

FILES = "http://files.example:8000"
BUILD = f"./package build dist --url {FILES}"


def of_release(release):
    """Return a folder in the user's cache with `dist`, `deploy` and `services` of the release."""
    installation = installed(release)
    source = installation.source
    folder = cache_directory().parent / "tests" / f"package-{release}-{release.commit[:8]}"
    with Path(f"{folder}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            with tempfile.TemporaryDirectory(dir=folder.parent) as scratch:
                checkout = shutil.copytree(source, Path(scratch) / "checkout", symlinks=True)
                environment = {k: v for k, v in os.environ.items() if k != "PYTHONPATH"}
                environment["PATH"] = f"{installation.bin}:{os.environ['PATH']}"  # its own Python
                command = shlex.split(BUILD)
                if (lock_file := checkout / "universe-package/runtimes.lock.json").exists():
                    command += runtimes.build_options(lock_file)
                subprocess.run(command, cwd=checkout, env=environment, check=True)
                kept = Path(scratch) / "kept"
                kept.mkdir()
                for name in ("dist", "deploy", "services", "private"):
                    if (checkout / name).exists():  # 0.1.0 makes no credentials
                        (checkout / name).rename(kept / name)
                kept.rename(folder)
    return folder


def copy(build, checkout, url):
    """Copy what a build has into a checkout, as if it had been made for `url`."""
    shutil.copytree(build, checkout, dirs_exist_ok=True)
    for file in checkout.glob("*/*.json"):
        file.write_text(file.read_text().replace(FILES, url))
