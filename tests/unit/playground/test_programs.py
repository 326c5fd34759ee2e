"""Choosing the Mesos of a playground, and starting installed programs."""

import subprocess
from pathlib import Path

import pytest

from holdfast_playground import builds, cgroups, installed_process, mesos_command, programs
from holdfast_playground.addresses import Block
from holdfast_playground.cgroups import Cgroups
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.layout import Layout
from holdfast_playground.spec import ClusterSpec
from holdfast_playground.state import ClusterState, read_state, write_state

# The parts of `mesos-agent --help` that the playground reads (src/slave/flags.cpp).
APACHE = """\
  --cgroups_root=VALUE   Name of the root cgroup
                         (default: mesos)
  --launcher_dir=VALUE   Directory path of Mesos binaries. Mesos looks for the
                         fetcher, containerizer, and executor binary files under this
                         directory. (default: {helpers})
"""
CLUSTERD = f"""\
  --agent_subsystems=VALUE   The special `container_exec` entry enables authenticated remote
  --[no-]cgroups_limit_swap  swap instead of just memory. Not supported if cgroups
                             v2 is used.
{APACHE}"""


def script(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def install(prefix, usage=APACHE, helpers="libexec/mesos"):
    script(prefix / "sbin/mesos-master", "echo mesos 1.9.0")
    script(prefix / "sbin/mesos-agent", f"cat <<'END'\n{usage.format(helpers=prefix / helpers)}END")
    for name in ("containerizer", "fetcher", "executor"):
        script(prefix / helpers / f"mesos-{name}", f'echo {name} "$@"')
    return prefix


@pytest.fixture(autouse=True)
def _no_hybrid_cgroups(monkeypatch):
    monkeypatch.setattr(cgroups, "misplaced_v2", lambda: None)


@pytest.mark.parametrize("helpers", ["libexec/mesos", "sbin", "somewhere/else"])
@pytest.mark.parametrize("given", [".", "sbin"])
def test_programs_are_found_by_their_directory_or_their_prefix(tmp_path, given, helpers):
    found = programs.find(install(tmp_path, helpers=helpers) / given)
    assert found == programs.Programs(
        master=str(tmp_path / "sbin/mesos-master"),
        agent=str(tmp_path / "sbin/mesos-agent"),
        launcher_dir=str(tmp_path / helpers),
        version="1.9.0",
        supports_cgroups_v2=False,
        guards_sessions=False,
    )


@pytest.mark.parametrize(
    ("broken", "text", "expected"),
    [
        ("sbin/mesos-agent", None, "no program mesos-agent in"),
        ("libexec/mesos/mesos-fetcher", None, "Install Mesos completely"),
        ("sbin/mesos-master", "echo hello", "prints no version"),
        ("sbin/mesos-master", "echo no libmesos.so >&2; exit 127", "127: no libmesos.so"),
    ],
)
def test_a_broken_installation_is_refused(tmp_path, broken, text, expected):
    (install(tmp_path) / broken).unlink()
    if text:
        script(tmp_path / broken, text)
    with pytest.raises(PlaygroundError, match=expected):
        programs.find(tmp_path)


def test_only_clusterd_is_refused_where_both_versions_of_cgroups_are_mounted(tmp_path, monkeypatch):
    monkeypatch.setattr(cgroups, "misplaced_v2", lambda: Path("/sys/fs/cgroup/unified"))
    assert programs.find(install(tmp_path / "apache"))
    with pytest.raises(PlaygroundError, match="umount /sys/fs/cgroup/unified"):
        programs.find(install(tmp_path / "clusterd", CLUSTERD))


@pytest.mark.parametrize(
    ("usage", "used", "subsystems"),
    [
        (APACHE, Cgroups(1), None),
        (CLUSTERD, Cgroups(1), "container_exec"),
        (CLUSTERD, Cgroups(2), "container_exec,cpu,memory"),
    ],
)
def test_an_installed_agent_gets_the_flags_of_its_build(tmp_path, usage, used, subsystems):
    found = programs.find(install(tmp_path / "mesos", usage))
    block, layout = Block.parse("127.1.2"), Layout(tmp_path)
    state = ClusterState(ClusterSpec(), block, "linux", "", cgroups=used, programs=found)
    write_state(tmp_path, state)
    assert read_state(tmp_path) == state
    flags = mesos_command.agent_environment(1, state, layout)
    assert flags.get("MESOS_AGENT_SUBSYSTEMS") == subsystems
    assert flags["MESOS_WORK_DIR"] == str(layout.agent_work(1))
    assert flags["MESOS_MASTER"] == "zk://127.1.2.1:2181/mesos"


@pytest.mark.parametrize("environment", [{}, {"MESOS_LAUNCHER": "linux"}])
def test_agents_run_the_installed_helpers(tmp_path, environment):
    layout = Layout(tmp_path / "cluster")
    mesos_command.link_launcher_programs(layout, programs.find(install(tmp_path)))
    for name in ("containerizer", "fetcher", "executor"):
        command = [layout.launcher / f"mesos-{name}", "launch", "a b"]
        assert subprocess.check_output(command, env=environment) == f"{name} launch a b\n".encode()


def test_a_master_is_started_again_after_an_exit_but_not_after_a_kill(tmp_path, monkeypatch):
    monkeypatch.setattr(installed_process, "RESTART_SECONDS", 0)
    starts = tmp_path / "starts"
    script(tmp_path / "master", f"echo >>{starts}; [ $(wc -l <{starts}) = 3 ] && kill -9 $$")
    installed_process.run_master([str(tmp_path / "master")])
    assert starts.read_text() == "\n" * 3


def test_the_environment_chooses_the_mesos_unless_the_settings_do(monkeypatch):
    monkeypatch.delenv(builds.VERSION_VARIABLE, raising=False)
    monkeypatch.setenv(builds.PROGRAMS_VARIABLE, "/usr/sbin")
    assert builds.with_defaults(ClusterSpec()).mesos_programs == "/usr/sbin"
    named = ClusterSpec(mesos_version="1.8.1")
    assert builds.with_defaults(named) == named
    monkeypatch.setenv(builds.VERSION_VARIABLE, "1.8")
    with pytest.raises(PlaygroundError, match=r"one of 1\.6\.2, .*Check the variables"):
        builds.with_defaults(ClusterSpec())


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"mesos_version": "1.8.1", "mesos_programs": "/usr"}, "not both"),
        ({"mesos_version": "1.7.3", "tls": True}, "Choose 1.8.1 or later"),
        ({"mesos_programs": "/usr", "like": "dcos"}, "Leave out one"),
    ],
)
def test_settings_that_cannot_work_together_are_refused(settings, expected):
    with pytest.raises(PlaygroundError, match=expected):
        ClusterSpec(**settings)
