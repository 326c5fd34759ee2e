"""The published releases. CONTRIBUTING.md says when one is added."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Release:
    """A release, the commit it was made from, and the format of the records that it writes."""

    version: str
    commit: str
    format: int

    def __str__(self):
        return self.version


RELEASES = (
    Release("0.1.0", "b43c6fb73e87cd909897208a71f9f56473a4ed5c", 1),
    Release("0.2.0", "c58f4316d64666266b73de75d603451df224791c", 2),
)
"""Oldest first."""

LATEST = RELEASES[-1]
BY_VERSION = {release.version: release for release in RELEASES}
