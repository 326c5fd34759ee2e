"""Tests here run against real clusters."""

from functools import cache
from pathlib import Path

import pytest

from holdfast_playground.fixtures import cluster, cluster_factory
from holdfast_playground.library import library
from tests.executor_archive import build

__all__ = ["cluster", "cluster_factory"]

_checked_library = cache(library)


@pytest.fixture(scope="module", autouse=True)
def _library_is_checked_once():
    """Otherwise each start of a cluster computes the digest of Mesos' 120 MB."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("holdfast_playground.builds.library", _checked_library)
        yield


@pytest.fixture(scope="session")
def program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The executor's archive."""
    return build(tmp_path_factory.mktemp("executor"))
