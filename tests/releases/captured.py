"""Reads what the releases stored: the folders of tests/records, which its README describes."""

import hashlib
import json
from dataclasses import dataclass
from pathlib import Path

from tests.collecting import files

RECORDS = Path(__file__).parents[1] / "records"
SUMS = "SHA256SUMS"
KINDS = ("single", "multi")


@dataclass(frozen=True)
class Capture:
    """The records of one framework, `single` or `multi`, as one release left them."""

    version: str
    kind: str

    def __str__(self):
        return f"{self.version}-{self.kind}"

    @property
    def folder(self):
        return RECORDS / self.version / self.kind

    def json(self, name):
        return json.loads((self.folder / f"{name}.json").read_text())

    @property
    def about(self):
        """The format, the time of the capture, and the ids and addresses of the agents."""
        return self.json("../about")

    @property
    def master_state(self):
        """The master's answer to GET_STATE. It has both frameworks of the release."""
        return self.json("../master-state")

    @property
    def nodes(self):
        """The bytes of every ZooKeeper node, by its path below the framework's root."""
        return {path: text.encode() for path, text in self.json("zookeeper").items()}

    @property
    def records(self):
        """The records, as a store loads them."""
        return {
            path: json.loads(data)
            for path, data in self.nodes.items()
            if path.partition("/")[0] not in ("schema", "epoch", "election") and data != b"-"
        }


def captures():
    """Return all captures, those of the oldest release first."""
    versions = [file.parent.name for file in files("*/about.json", RECORDS)]
    versions.sort(key=lambda version: [int(part) for part in version.split(".")])
    return [Capture(version, kind) for version in versions for kind in KINDS]


def checksums(folder):
    """Return the lines of `sha256sum` for all files in the folder of a release."""
    found = (file for file in files("**/*", folder) if file.is_file())
    return [
        f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.relative_to(folder.parent)}\n"
        for file in found
    ]
