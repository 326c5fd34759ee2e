"""The last release of pymesos, 0.3.15, made to run on this Python.

Its `http-parser` ships C code for Python 3.9 and older, and is installed with code generated anew.
"""

import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
from pypi_simple import PyPISimple

SETUP = """
from setuptools import Extension, setup
setup(name="http-parser", version="0.9.0", packages=["http_parser"], ext_modules=[Extension(
    "http_parser.parser", ["http_parser/http_parser.c", "http_parser/parser.c"], ["http_parser"])])
"""


def build(folder: Path) -> Path:
    """Return the Python that has it. Skips the test where there is no C compiler."""
    if shutil.which("cc") is None:
        pytest.skip("the original pymesos needs a C compiler, and there is none")
    python = folder / "venv" / "bin" / "python"
    _run(sys.executable, "-m", "venv", str(folder / "venv"))
    _install(python, "cython", "setuptools", "wheel", "addict", "six", "kazoo")
    with PyPISimple() as index:
        packages = index.get_project_page("http-parser").packages
        source = next(one for one in packages if one.filename == "http-parser-0.9.0.tar.gz")
        index.download_package(source, folder / source.filename)
    with tarfile.open(folder / source.filename) as archive:
        archive.extractall(folder)  # Debian 12 has a Python whose tarfile knows no filters
    parser = folder / "http-parser-0.9.0"
    (parser / "setup.py").write_text(SETUP)
    _run(str(python.with_name("cython")), "-3", str(parser / "http_parser" / "parser.pyx"))
    _install(python, "--no-build-isolation", str(parser))
    _install(python, "--no-deps", "pymesos==0.3.15")
    return python


def _install(python: Path, *what: str) -> None:
    _run(str(python), "-m", "pip", "install", "--quiet", *what)


def _run(*command: str) -> None:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
