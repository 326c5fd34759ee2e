"""When the agent's own disk counts as full."""

import os

import pytest

from holdfast.agent.backup import disk


@pytest.mark.parametrize(("free", "is_full"), [(0, True), (4000, False), (-1, False)])
def test_inodes_count_only_where_they_have_a_limit(monkeypatch, free, is_full):
    """CephFS tells -1 for the free ones."""
    told = os.statvfs_result((4096, 4096, 10**6, 10**5, 10**5, 5000, free, free, 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda _path: told)
    assert disk.is_full(["."]) is is_full
