"""What is mended in a container's launch information."""

import json
import os

import pytest

from holdfast_playground import containerizer, hostnames


def test_only_mounts_the_kernel_lacks_are_dropped(monkeypatch: pytest.MonkeyPatch) -> None:
    info = json.dumps({"mounts": [{"target": "/proc/sysrq-trigger"}, {"target": "/proc/sys"}]})
    monkeypatch.setattr(os.path, "exists", lambda _: False)
    assert json.loads(containerizer.without_missing_mounts(info)) == {
        "mounts": [{"target": "/proc/sys"}]
    }
    monkeypatch.setattr(os.path, "exists", lambda _: True)
    assert containerizer.without_missing_mounts(info) == info


def test_unknown_subcommands_are_refused() -> None:
    with pytest.raises(SystemExit, match="unknown subcommand"):
        containerizer.main("/no/library.so", ["unknown"])


def test_a_container_gets_the_names_of_the_agents_and_the_machines_present_ones(
    tmp_path, monkeypatch
):
    agents, machine = tmp_path / "agents", tmp_path / "machine"
    agents.write_text("127.1.1.11 agent-1\n")
    monkeypatch.setenv(hostnames.HOSTS_FILE, str(agents))
    monkeypatch.setattr(hostnames, "MACHINE_HOSTS", str(machine))
    plain = json.dumps({"clone_namespaces": [hostnames.CLONE_NEWNS]})
    for line in ("127.0.0.1 localhost\n", "10.0.0.1 added-later\n"):
        machine.write_text(line)
        (mount,) = json.loads(hostnames.with_hosts_file(plain))["mounts"]
        with open(mount["source"]) as file:
            assert file.read() == f"127.1.1.11 agent-1\n{line}"
    in_network = json.dumps({"clone_namespaces": [hostnames.CLONE_NEWNS, hostnames.CLONE_NEWUTS]})
    for info in ("{}", in_network):
        assert hostnames.with_hosts_file(info) == info
