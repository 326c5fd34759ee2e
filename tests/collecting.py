"""Collects files and lines for tests, and fails when there are none.

A loop over nothing, or a search in an empty text, passes whatever the program does.
"""

import re
from pathlib import Path


def some(items, what):
    """Return the items as a list; fail if there are none."""
    found = list(items)
    assert found, f"found no {what}"
    return found


def files(pattern, *folders: Path):
    """Return what matches the pattern in any of the folders, sorted."""
    found = (path for folder in folders for path in folder.glob(pattern))
    return sorted(some(found, f"{pattern} in {', '.join(map(str, folders))}"))


def on_agents(cluster, pattern):
    """Return what matches the pattern in the work folder of any agent."""
    return files(pattern, *(agent.work_dir for agent in cluster.agents))


def matches(pattern, text, flags=0):
    """Return all matches, as `re.findall` does."""
    return some(re.findall(pattern, text, flags), f"{pattern!r} in {text[:200]!r}")
