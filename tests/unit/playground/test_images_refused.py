"""`holdfast run --image` refuses at once what a playground cannot do."""

import pytest

from holdfast_playground import builds
from holdfast_playground.addresses import Block
from holdfast_playground.scheduler import why_no_images
from holdfast_playground.spec import ClusterSpec
from holdfast_playground.state import ClusterState, write_state


@pytest.fixture(autouse=True)
def _default_mesos(monkeypatch):
    for name in (builds.VERSION_VARIABLE, builds.PROGRAMS_VARIABLE):
        monkeypatch.delenv(name, raising=False)


def started(directory, launcher, **spec):
    write_state(directory, ClusterState(ClusterSpec(**spec), Block.parse("127.1.2"), launcher, ""))
    return directory


def test_without_root(tmp_path, monkeypatch):
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    assert "it needs root. Type `sudo -i`" in why_no_images(tmp_path)


def test_before_an_old_mesos_is_started(tmp_path, monkeypatch):
    monkeypatch.setenv(builds.VERSION_VARIABLE, "1.9.0")
    assert f"has 1.9.0. Choose a later Mesos with {builds.VERSION_VARIABLE}" in why_no_images(
        tmp_path
    )


def test_a_playground_that_runs(tmp_path, monkeypatch):
    monkeypatch.setattr("holdfast_playground.launchers.obstacle_to_linux", lambda _: None)
    assert why_no_images(started(tmp_path, "linux", mesos_version="1.10.0")) is None
    assert "--directory" in why_no_images(started(tmp_path, "linux", mesos_version="1.8.1"))
    assert "posix launcher" in why_no_images(started(tmp_path, "posix"))
