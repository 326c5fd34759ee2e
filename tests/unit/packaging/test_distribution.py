"""Nothing makes pip look for Holdfast in the Python Package Index, where others have that name."""

import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[3]
WITH_VALUE = ("--constraint",)


def texts() -> dict[str, str]:
    """Every text in the repository but the tests."""
    listed = subprocess.run(
        ["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, text=True, check=True
    )
    paths = [ROOT / name for name in listed.stdout.split("\0") if name]
    return {
        str(path.relative_to(ROOT)): path.read_text(errors="replace")  # images are among them
        for path in paths
        if ROOT / "tests" not in path.parents and path.is_file()
    }


def installed(command: str) -> list[str]:
    """What a `pip install` with these arguments installs."""
    words = re.findall(r"[^\s'\"]+", command)
    return [
        word
        for before, word in zip(["", *words], words, strict=False)
        if not word.startswith("-") and before not in WITH_VALUE
    ]


def test_pip_is_told_to_install_the_checkout() -> None:
    found = {
        (name, what)
        for name, text in texts().items()
        for command in re.findall(r"\bpip install ([^`#\n]+)", text)
        for what in installed(command)
    }
    assert ("docs/install/installing.md", ".") in found
    known = re.compile(r"\.(\[[\w$]+\]|/\w+)?|setuptools>=\d+|py-rattler")
    assert not [each for each in found if not known.fullmatch(each[1])]


def test_the_distribution_has_a_name_of_its_own() -> None:
    told = [sys.executable, "setup.py", "--quiet", "--name"]
    done = subprocess.run(told, cwd=ROOT, capture_output=True, text=True, check=True)
    assert done.stdout.split()[-1] == "holdfast-mesos"
