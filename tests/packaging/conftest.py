"""The package is built once; clusters are real."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest

from holdfast_package import artifacts, package, server
from holdfast_package.artifacts import Artifact
from holdfast_playground.fixtures import cluster, cluster_factory
from tests import runtimes
from tests.packaging import builds, dcos_api, dcos_command
from tests.packaging.shell import Shell

__all__ = ["cluster", "cluster_factory"]

HERE = Path(__file__).parents[2] / "universe-package"


@dataclass(frozen=True)
class Served:
    """A built package, and where it is served."""

    folder: Path
    url: str
    files: Mapping[str, Artifact]
    repository: Path


@pytest.fixture(scope="session")
def built(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Mapping[str, Artifact]]:
    folder = tmp_path_factory.mktemp("package")
    return folder, artifacts.build(folder, runtimes.supplied())


@pytest.fixture(scope="session")
def served(built: tuple[Path, Mapping[str, Artifact]]) -> Iterator[Served]:
    folder, files = built
    with server.serving(folder, "127.0.0.1", 0) as url:
        repository = package.write_repository(package.read(HERE), files, url, folder)
        yield Served(folder, url, files, repository)


@pytest.fixture
def shell(tmp_path):
    """An operator's shell in an empty checkout, whose dist/ is served."""
    shell = Shell(tmp_path)
    with server.serving(shell.checkout / "dist", "127.0.0.1", 0) as url:
        shell.addresses[builds.FILES] = url
        yield shell


@pytest.fixture
def dcos(shell, cluster, tmp_path):
    """The master of DC/OS for the cluster, with the shell attached to it."""
    with dcos_api.serving(cluster, tmp_path / "admin-router") as api:
        dcos_command.attach(shell, api)
        shell.addresses["http://marathon.example:8080"] = api.backend
        yield api
