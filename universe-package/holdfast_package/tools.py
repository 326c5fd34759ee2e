"""Runs the programs that a build needs, such as pip and pex."""

import hashlib
import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

ROOT = Path(__file__).parents[2]
LINUX = ("manylinux2014_x86_64", "manylinux_2_17_x86_64")
"""The platforms of wheels that run with glibc 2.17."""


class BuildError(Exception):
    """A program cannot be built; the text contains the output of the tool that failed."""


def download(wheels: Path, python: str, platforms: Sequence[str], requires: Sequence[str]) -> None:
    """Download the wheels of requirements into a folder, for a Python version and platforms."""
    run(
        "pip",
        "download",
        "--quiet",
        "--only-binary=:all:",
        "--dest",
        str(wheels),
        "--implementation",
        "cp",
        "--python-version",
        python,
        *(f"--platform={platform}" for platform in platforms),
        *requires,
    )


def run(module: str, *arguments: str, python: Sequence[str] = (sys.executable,)) -> None:
    """Run a module of Python in the checkout. Raises BuildError."""
    environment = {key: value for key, value in os.environ.items() if not key.startswith("PEX_")}
    done = subprocess.run(
        [*python, "-m", module, *arguments],
        cwd=ROOT,
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )
    if done.returncode:
        said = (done.stderr or done.stdout).strip()
        raise BuildError(
            f"{module} {arguments[0]} failed with exit code {done.returncode}:\n{said}"
        )


def sha256(path: Path) -> str:
    """Return the digest of a file in hexadecimal."""
    with path.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()
