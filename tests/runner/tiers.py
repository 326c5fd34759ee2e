"""Gives each test its tier, its group and its expected time, by its marks and by groups.toml."""

import tomllib
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

TABLE = tomllib.loads(Path(__file__).with_name("groups.toml").read_text())
HEAVY_FOLDERS = ("tests/services/", "tests/storage/", "tests/packaging/", "tests/benchmarks/heavy/")


def matches(path, beginning):
    """Return whether the path begins so. Only a pattern that ends in `.md` matches a page."""
    return path.endswith(".md") == beginning.endswith(".md") and fnmatchcase(path, f"{beginning}*")


@dataclass(frozen=True)
class Group:
    """Slow or heavy tests, and the files that they exercise."""

    name: str
    tier: str
    tests: list[str]
    covers: list[str]

    def exercises(self, paths):
        return any(matches(path, each) for each in self.covers for path in paths)


GROUPS = tuple(
    Group(name, tier, **row) for tier in ("heavy", "slow") for name, row in TABLE[tier].items()
)


def file_of(test):
    return test.partition("::")[0]


def group_of(file):
    """Return the first group that has the file, or None."""
    found = (one for one in GROUPS if any(matches(file, f"tests/{each}") for each in one.tests))
    return next(found, None)


def tier_of(test, marks):
    if "long" in marks:
        return "long"
    if test.startswith(HEAVY_FOLDERS):
        return "heavy"
    if "slow" not in marks:
        return "quick"
    return "always" if test.removeprefix("tests/").startswith(tuple(TABLE["always"])) else "slow"


def seconds(tests):
    """Return the expected time of these tests of one file, with the set-up that they share."""

    def look_up(table, test):
        rows = (row for row in TABLE[table] if test.startswith(f"tests/{row}"))
        return TABLE[table][max(rows, key=len)]

    return look_up("setup-seconds", tests[0]) + sum(look_up("test-seconds", one) for one in tests)
