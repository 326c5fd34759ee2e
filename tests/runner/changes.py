"""Asks git what has changed since a commit, and for a seed that depends only on the source."""

import hashlib
import subprocess


def _git(repository, *words):
    return subprocess.check_output(["git", *words], cwd=repository, text=True).split("\0")[:-1]


def changed_paths(repository, since):
    """Return the paths that differ from the commit, or None if the clone lacks that commit."""
    look = ["git", "cat-file", "-e", f"{since}^{{commit}}"]
    if subprocess.run(look, cwd=repository, capture_output=True).returncode:
        return None
    differing = _git(repository, "diff", "-z", "--name-only", "--no-renames", since, "--")
    return {*differing, *_git(repository, "ls-files", "-z", "--others", "--exclude-standard")}


def seed(repository):
    """Return a digest of the committed source. A fix of a test or of a page leaves it unchanged."""
    entries = _git(repository, "ls-tree", "-z", "-r", "HEAD")
    source = [each for each in entries if "\ttests/" not in each and not each.endswith(".md")]
    return hashlib.sha256("\0".join(source).encode()).hexdigest()
