"""`./package` in the checkout of a test. `build` links the artifacts that were built once.

Usage: package_command.py FILES ARGUMENTS. FILES is JSON: the path, name and digest of each kind.
"""

import json
import sys
from unittest.mock import patch

from holdfast_package import artifacts
from holdfast_package.__main__ import main


def link(destination, *_supplied):
    destination.mkdir(exist_ok=True)
    found = {}
    for kind, (path, name, digest) in json.loads(sys.argv[1]).items():
        (destination / name).unlink(missing_ok=True)
        (destination / name).symlink_to(path)
        found[kind] = artifacts.Artifact(destination / name, digest)
    return found


if __name__ == "__main__":
    with patch.object(artifacts, "build", link):
        main(sys.argv[2:], default_map={"build": {"private": "private"}})
