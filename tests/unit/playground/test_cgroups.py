"""Which cgroups and isolators agents get on which machine."""

from pathlib import Path

import pytest

from holdfast_playground import cgroups, launchers
from holdfast_playground.cgroups import Cgroups, Hierarchy
from holdfast_playground.errors import PlaygroundError


def v1(*controllers):
    return Hierarchy(Path("/sys/fs/cgroup", ",".join(controllers)), 1, frozenset(controllers))


def v2(path):
    return Hierarchy(Path(path), 2, frozenset({"rw"}))


V1 = [v1("cpu", "cpuacct"), v1("memory"), v1("freezer")]


@pytest.fixture
def machine(monkeypatch, tmp_path):
    """Return a function that sets the mounts, and the controllers of v2."""
    monkeypatch.setattr(cgroups, "SYSTEM", tmp_path)

    def mount(*hierarchies, controllers="cpuset cpu io memory pids"):
        monkeypatch.setattr(cgroups, "hierarchies", lambda: list(hierarchies))
        (tmp_path / "cgroup.controllers").write_text(f"{controllers}\n")

    return mount


def test_apache_mesos_enforces_limits_only_with_the_controllers_of_v1(machine, tmp_path):
    machine(*V1, v2("/sys/fs/cgroup/unified"))
    assert cgroups.available(supports_v2=False) == Cgroups(1, enforce_limits=True)
    machine(v2(tmp_path))
    assert cgroups.available(supports_v2=False) == Cgroups(1, enforce_limits=False)
    machine(v1("cpu", "cpuacct"), v1("freezer"))
    assert cgroups.available(supports_v2=False) == Cgroups(1, enforce_limits=False)


def test_clusterd_uses_the_version_that_is_mounted(machine, tmp_path):
    machine(*V1)
    assert cgroups.available(supports_v2=True) == Cgroups(1, enforce_limits=True)
    machine(v2(tmp_path), v1("freezer"))  # another playground has mounted the freezer
    assert cgroups.available(supports_v2=True) == Cgroups(2, enforce_limits=True)
    assert cgroups.misplaced_v2() is None
    machine(v2(tmp_path), controllers="cpu pids")
    assert cgroups.available(supports_v2=True) == Cgroups(2, enforce_limits=False)


def test_a_container_has_only_the_controllers_that_are_enabled(machine, tmp_path):
    machine(v2(tmp_path))
    (tmp_path / "cgroup.type").write_text("domain\n")
    (tmp_path / "cgroup.subtree_control").write_text("")
    assert cgroups.available(supports_v2=True) == Cgroups(2, enforce_limits=False)


def test_of_two_mounts_the_one_that_mesos_takes_counts(machine):
    own, other = (Hierarchy(Path(p), 1, frozenset({"freezer"})) for p in ("/run/h", "/run/m"))
    for mounts in ((own, other), (other, own)):
        machine(*mounts)
        assert cgroups.controllers_v1()["freezer"] == own.path


@pytest.mark.parametrize(
    ("used", "expected"),
    [
        (Cgroups(1, True), "cgroups/cpu,filesystem/linux,cgroups/mem"),
        (Cgroups(2, True), "cgroups/cpu,filesystem/linux,cgroups/mem"),
        (Cgroups(1, False), "filesystem/linux"),
        (Cgroups(2, False), "filesystem/linux,cgroups/devices"),
    ],
)
def test_agents_get_only_isolators_that_can_start(used, expected):
    wanted = "cgroups/cpu,filesystem/linux,cgroups/mem"
    assert launchers.possible_isolators(wanted, used, supports_v2=used.version == 2) == expected


def test_another_user_than_root_gets_the_posix_launcher_or_a_remedy(monkeypatch):
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    assert launchers.choose("auto") == "posix"
    with pytest.raises(PlaygroundError, match=r"needs root\. Type `sudo -i`.*--launcher posix"):
        launchers.choose("linux")
