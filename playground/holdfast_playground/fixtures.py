"""pytest fixtures with real clusters, which end with the test.

Use them with `pytest_plugins = ["holdfast_playground.fixtures"]` in a top-level conftest, or import
them into another one. The logs stay in the test's tmp_path.
"""

import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from holdfast_playground.cluster import Cluster, ClusterSpec, running

ClusterFactory = Callable[[ClusterSpec], Cluster]


@pytest.fixture
def cluster_factory(tmp_path: Path) -> Iterator[ClusterFactory]:
    """Return a function that starts any number of clusters; all end with the test."""
    with ExitStack() as clusters:
        count = 0

        def start(spec: ClusterSpec) -> Cluster:
            nonlocal count
            count += 1
            directory = tmp_path / f"cluster-{count}"
            if spec.like:  # its tasks run as another user, who cannot enter pytest's folders
                parent = Path(clusters.enter_context(tempfile.TemporaryDirectory()))
                parent.chmod(0o711)
                clusters.callback(shutil.copytree, parent, tmp_path, dirs_exist_ok=True)
                directory = parent / directory.name
            return clusters.enter_context(running(directory, spec, keep_logs=True))

        yield start


@pytest.fixture
def cluster(cluster_factory: ClusterFactory) -> Cluster:
    """Return a small cluster: one master and three agents in three zones."""
    return cluster_factory(ClusterSpec(agents=3))
