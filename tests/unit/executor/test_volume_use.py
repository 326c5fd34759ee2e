"""A real executor tells how full its volumes are."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from holdfast.agent.backup import clone
from holdfast_executor.contract.report import decode
from tests.unit.executor.fake_agent import FakeAgent, RunningExecutor, eventually

MEGABYTE = 1 << 20


def volume(id_: str, path: str, **disk: object) -> dict[str, object]:
    on_it = {"persistence": {"id": id_}, "volume": {"container_path": path}, **disk}
    return {"name": "disk", "disk": on_it}


def test_it_measures_its_volumes_and_their_file_system(
    agent: FakeAgent, start_executor: Callable[..., RunningExecutor]
) -> None:
    whole = {"source": {"type": "MOUNT"}}
    agent.resources = [volume("v1", "data"), volume("v2", "logs"), volume("v3", "disk", **whole)]

    def before(sandbox: Path) -> None:
        # As agents of Mesos may do it: the volume is a link in the sandbox.
        elsewhere = sandbox / "volumes" / "v1"
        elsewhere.mkdir(parents=True)
        (sandbox / "data").symlink_to(elsewhere)
        (elsewhere / "rows").write_bytes(os.urandom(3 * MEGABYTE))
        (elsewhere / clone.COPIES).mkdir()
        (elsewhere / clone.COPIES / "rows").write_bytes(os.urandom(3 * MEGABYTE))
        (sandbox / "logs").mkdir()
        (sandbox / "disk").mkdir()

    executor = start_executor(before=before)
    executor.launch("sleep 80")
    agent.status("TASK_RUNNING")
    eventually(lambda: agent.messages, "it tells the use of its volumes")
    told = decode(agent.messages[0]).use
    assert 3 <= told["v1"].used < 4
    assert told["v2"].used < 1
    found = os.statvfs(executor.sandbox)
    disk = (found.f_blocks - found.f_bfree + found.f_bavail) * found.f_frsize / MEGABYTE
    assert told["v1"].disk == pytest.approx(disk, rel=0.01)
    assert 0 < told["v1"].free < told["v1"].disk
    # A disk of its own is as full as its file system.
    assert told["v3"].used == pytest.approx(told["v3"].disk - told["v3"].free, rel=0.01)
    states = decode(agent.messages[0]).volumes
    assert (states["v1"].inodes, states["v1"].fault) == (found.f_files, "")
    agent.kill("t1")
    assert executor.wait() == 0


@pytest.mark.parametrize("data", ["", "bm8=", "e30=", "WzFd", "eyJ2b2x1bWVfdXNlIjp7InYiOlsxXX19"])
def test_other_messages_are_refused(data: str) -> None:
    with pytest.raises(ValueError, match="the use of volumes"):
        decode(data)
