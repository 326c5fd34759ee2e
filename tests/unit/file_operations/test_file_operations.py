"""Each file operation on agents goes through `safe_files`, or has a reason in reviewed.toml."""

import tomllib
from collections import Counter
from pathlib import Path

import pytest

from tests.unit.file_operations.finder import all_operations, operations_in

REVIEWED = Path(__file__).with_name("reviewed.toml")
IMPORTS = """
import os, shutil, subprocess, tarfile, os as system
from os import chown as give
from pathlib import Path
from holdfast_executor import safe_files
"""


def reviewed_counts() -> Counter[str]:
    counts: Counter[str] = Counter()
    for files in tomllib.loads(REVIEWED.read_text()).values():
        for file, functions in files.items():
            for word in functions.split():
                function, _, count = word.partition("*")
                counts[f"{file} {function}"] += int(count or 1)
    return counts


def test_each_file_operation_on_agents_is_guarded_or_reviewed() -> None:
    operations, reviewed = all_operations(), reviewed_counts()
    found = Counter(each.place for each in operations)
    new = found - reviewed
    lines = [
        f"{each.place}, line {each.line}: {each.text}" for each in operations if new[each.place]
    ]
    assert not lines, (
        "These functions have a new file operation. As root, it could follow a link of a task. Use"
        f" safe_files, or add it to {REVIEWED.name} under the reason why it cannot:\n"
        + "\n".join(lines)
    )
    assert not reviewed - found, f"Remove these from {REVIEWED.name}: {dict(reviewed - found)}"


@pytest.mark.parametrize(
    "code",
    [
        "open(path)",
        "os.chown(path, 0, 0)",
        "system.chmod(path, 0)",
        "give(path, 0, 0)",
        "os.a_function_of_a_later_python(path)",
        "list(map(os.unlink, paths))",
        "shutil.copy('/proc/version', path)",
        "Path(path).write_text('')",
        "(folder / name).read_bytes()",
        "tarfile.open(path)",
        "subprocess.run(['rm', path])",
        "open(f'/proc/{pid}/root/etc/passwd')",
        "os.rename('/dev/null', path)",
        "open(os.open(path, 0))",
        "with safe_files.pinned(top, path) as name: os.chmod(name + '/inner', 0)",
        "with safe_files.pinned(top, path) as name: pass\nos.chmod(name, 0)",
    ],
)
def test_an_unguarded_operation_is_found(code: str) -> None:
    assert len(operations_in(IMPORTS + code, "new.py")) == 1


@pytest.mark.parametrize(
    "code",
    [
        "open(f'/proc/{pid}/stat')",
        "os.fchown(opened, 0, 0)",
        "os.path.isdir(path) and os.lstat(path)",
        "open(safe_files.open_own(path, 0, 0))",
        "with safe_files.pinned(top, path) as name: os.chmod(name, 0)",
    ],
)
def test_a_harmless_operation_needs_no_review(code: str) -> None:
    assert operations_in(IMPORTS + code, "new.py") == []
