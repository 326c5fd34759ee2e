"""Installs a release from this repository's history into the user's cache, once.

`python -m tests.releases.install 0.2.0` prints the folder of its programs. It also takes a commit.
"""

import fcntl
import os
import shutil
import subprocess
import sys
import sysconfig
from dataclasses import dataclass
from pathlib import Path

import pytest

from holdfast_playground.library import cache_directory
from tests.releases.table import BY_VERSION, Release
from tests.services import makers

ROOT = Path(__file__).parents[2]


@dataclass(frozen=True)
class Installation:
    """A checkout of Holdfast, and the folder with its `python`, `holdfast` and scheduler."""

    source: Path
    bin: Path


PRESENT = Installation(ROOT, Path(sys.executable).parent)
"""The code under test."""


class NoHistoryError(Exception):
    """This copy of the source is no git repository, or a shallow clone without the release."""


def installed(release: Release) -> Installation:
    """Return the release's installation, or skip the test if there is no history to make it of."""
    try:
        return install(release, cache_directory().parent / "tests")
    except NoHistoryError as error:
        pytest.skip(str(error))


def install(release: Release, cache: Path, repository: Path = ROOT) -> Installation:
    """Install the release with its own Python and libraries, unless the cache has it."""
    folder = cache / f"holdfast-{release.version}-{release.commit[:8]}"
    found = Installation(folder / "source", folder / "venv" / "bin")
    cache.mkdir(parents=True, exist_ok=True)
    with (cache / f"{folder.name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "complete").exists() or not (found.bin / "python").exists():
            _require_commit(release, repository)
            if folder.exists():
                shutil.rmtree(folder)
            found.source.mkdir(parents=True)
            archive = _run("git", "-C", repository, "archive", release.commit)
            _run("tar", "-x", "-C", found.source, given=archive)
            _make_venv(found)
            (folder / "complete").touch()
    return found


def _require_commit(release, repository):
    if not (repository / ".git").exists():
        raise NoHistoryError(
            f"Release {release} is installed from git's history, and {repository} has none. Run"
            " this test in a clone."
        )
    asked = ["git", "-C", repository, "cat-file", "-e", f"{release.commit}^{{commit}}"]
    if subprocess.run(asked, capture_output=True).returncode == 0:
        return
    if _run("git", "-C", repository, "rev-parse", "--is-shallow-repository").strip() == b"true":
        raise NoHistoryError(
            f"This shallow clone lacks release {release}. To get it: git fetch --unshallow"
        )
    raise LookupError(
        f"The history has no commit {release.commit}, which tests/releases/table.py gives for"
        f" release {release}. Correct the table."
    )


def _python_of(source):
    """Return the Python that a checkout names. Releases up to 0.17.0 ran on 3.11, and name none."""
    named = source / ".python-version"
    version = named.read_text().strip() if named.exists() else "3.11"
    if version == sysconfig.get_python_version():
        return Path(sys.executable).resolve()
    debians = Path(f"/usr/bin/python{version}")
    return debians if debians.exists() else makers.conda(f"python={version}") / "bin/python"


def _make_venv(installation):
    # This Python's pip does the work, and modules are compiled when they are first imported.
    _run(_python_of(installation.source), "-m", "venv", "--without-pip", installation.bin.parent)
    pip = [sys.executable, "-m", "pip", "--python", installation.bin / "python", "install"]
    pip += ["--no-compile", "--constraint", installation.source / "constraints.txt"]
    _run(*pip, "setuptools")
    _run(*pip, "--no-build-isolation", "--editable", f"{installation.source}[playground]")


def _run(*command, given=b""):
    environment = {**os.environ, "PIP_DISABLE_PIP_VERSION_CHECK": "1"}
    done = subprocess.run(command, input=given, capture_output=True, env=environment)
    if done.returncode:
        words = " ".join(map(str, command))
        raise RuntimeError(f"{words} failed:\n{done.stderr.decode(errors='replace')}")
    return done.stdout


def _named(name):
    """Return the release with that version, or else any commit as if it were one."""
    if name in BY_VERSION:
        return BY_VERSION[name]
    asked = ["git", "-C", ROOT, "rev-parse", "--verify", "--quiet", f"{name}^{{commit}}"]
    commit = subprocess.run(asked, stdout=subprocess.PIPE, text=True).stdout.strip()
    if not commit:
        raise NoHistoryError(f"{name} is neither a release nor a commit of this clone")
    released = (release for release in BY_VERSION.values() if release.commit == commit)
    return next(released, Release("commit", commit, format=0))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(f"usage: python -m tests.releases.install COMMIT | {' | '.join(BY_VERSION)}")
    try:
        print(install(_named(sys.argv[1]), cache_directory().parent / "tests").bin)
    except NoHistoryError as error:
        sys.exit(str(error))
