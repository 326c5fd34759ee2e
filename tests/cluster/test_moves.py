"""Instances move to other agents with their data, and stay where they are if anything fails."""

import itertools
import os
import signal

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.data_service import status
from tests.cluster.moving import (
    agent_of,
    dying_at_each_step,
    folder_of,
    folders,
    listing,
    move_of,
    move_through_deaths,
    wait_copying,
    wait_ended,
)
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.cluster.small_service import small_service

WRITER = {
    "cmd": "n=$(tail -n 1 data/log); while :; do echo $((++n)) >>data/log; sleep 0.02; done",
    "ports": {"web": {"port": 0}},
    "readiness-check": {"cmd": "test -s data/log", "interval": 1, "delay": 0, "timeout": 5},
}
"""It counts on from the last line, so that a lost write shows as a number that comes twice."""

SLOWLY = ("--limit", "1M")
_numbers = itertools.count()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    spec = ClusterSpec(agents=3, ping_timeout_seconds=2, max_ping_timeouts=5)
    with running(tmp_path_factory.mktemp("moves") / "cluster", spec) as shared:
        yield shared


def definition(folder, task=WRITER, **of_pod):
    volume = {"path": "data", "type": "ROOT", "size": 1024}
    of_pod = {"volume": volume, "min-ready-secs": 0, **of_pod}
    svc_yml = folder / "svc.yml"
    svc_yml.write_text(small_service(f"moves{next(_numbers)}", of_task=task, **of_pod))
    return svc_yml


@pytest.fixture
def service(cluster, tmp_path):
    """A writer with 20 MB besides, which take long at the limit of SLOWLY."""
    with Scheduler(cluster, definition(tmp_path), tmp_path).start() as scheduler:
        scheduler.wait_well()
        (folder_of(scheduler) / "large").write_bytes(os.urandom(20 << 20))
        yield scheduler
        holdfast(scheduler.url, "pod", "pause", "app-0")  # it would write until the cluster ends


def fill(folder, count):
    """Write so many small files, and all that a plain copy gets wrong."""
    for number in range(count):
        (folder / f"d{number // 500}").mkdir(exist_ok=True)
        (folder / f"d{number // 500}" / str(number)).write_bytes(os.urandom(4096))
    with open(folder / "sparse", "wb") as file:
        file.seek(50 << 20)
        file.write(b"end")
    (folder / "zeros").write_bytes(bytes(1 << 20))
    (folder / "link").symlink_to("/nowhere")
    os.link(folder / "d0" / "0", folder / "hard")
    os.setxattr(folder / "zeros", "user.checksum", b"\0\1")
    (folder / "new\nline \udcff").write_text("odd")
    os.chmod(folder / "d0" / "1", 0o4711)
    if os.geteuid() == 0:
        os.chown(folder / "d0" / "2", 12345, 54321)


def assert_goes_on(source, target):
    """The target has all that was written on the source, and the writer counts on there."""
    before = (source / "log").read_text().split()
    after = wait_until(
        "it writes on the target",
        lambda: (lines := (target / "log").read_text().split())[len(before) :] and lines,
    )
    assert after[: len(before) + 1] == [str(n) for n in range(1, len(before) + 2)]
    assert before == after[: len(before)]


def assert_stays(service, agent, source):
    """The instance writes where it was, and nothing else is left on any agent."""
    wait_until("the half copy is gone", lambda: list(folders(service).values()) == [source])
    service.wait_well()
    size = (source / "log").stat().st_size
    wait_until("it writes", lambda: (source / "log").stat().st_size > size)
    assert agent_of(service).number == agent.number


def test_a_folder_of_many_files_arrives_equal(cluster, tmp_path):
    hooks = {"move": {"cmd": 'echo "$MOVED_FROM_IP" >data/moved-from'}}
    with Scheduler(cluster, definition(tmp_path, hooks=hooks), tmp_path).start() as service:
        service.wait_well()
        before, source = agent_of(service), folder_of(service)
        (source / "files").mkdir()
        fill(source / "files", 2000)

        said = holdfast(service.url, "pod", "move", "app-0", "--watch", "--timeout", "60")

        target = folder_of(service)
        assert agent_of(service).number != before.number
        assert f"holdfast volumes destroy {source.name}" in said
        assert listing(target / "files") == listing(source / "files")
        assert_goes_on(source, target)
        assert (target / "moved-from").read_text() == f"{before.ip}\n"
        assert {v["id"]: v["state"] for v in service.get("volumes")}[source.name] == "retired"

        back = holdfast(service.url, "volumes", "restore", source.name, "--yes", warns=True)
        assert "gives up" in back
        wait_until("it is back", lambda: (source / "moved-from").exists() and service.is_well())
        assert agent_of(service).number == before.number
        assert target.exists()
        holdfast(service.url, "pod", "pause", "app-0")


@pytest.mark.long
@pytest.mark.timeout(1200)
def test_100_000_files_arrive_with_the_scheduler_killed_at_each_step(cluster, tmp_path):
    with dying_at_each_step(cluster, definition(tmp_path), tmp_path).start() as service:
        service.wait_well()
        source = folder_of(service)
        (source / "files").mkdir()
        fill(source / "files", 100_000)
        move_through_deaths(service, seconds=900)
        target = folder_of(service)
        assert target != source
        assert listing(target / "files") == listing(source / "files")
        assert_goes_on(source, target)
        assert set(folders(service).values()) == {source, target}
        holdfast(service.url, "pod", "pause", "app-0")


@pytest.mark.slow
def test_a_cancelled_move_leaves_nothing_behind(service):
    agent, source, task = agent_of(service), folder_of(service), service.task_ids()
    holdfast(service.url, "pod", "move", "app-0", *SLOWLY)
    wait_copying(service)
    assert len(folders(service)) == 2
    holdfast(service.url, "pod", "move", "app-0", "--cancel")
    assert_stays(service, agent, source)
    assert service.task_ids() == task


@pytest.mark.slow
def test_a_sender_ends_with_a_restart_and_the_copy_goes_on(service):
    source, task = folder_of(service), service.task_ids()
    holdfast(service.url, "pod", "move", "app-0", *SLOWLY)
    target = wait_copying(service)
    holdfast(service.url, "pod", "restart", "app-0", "--watch", "--timeout", "30")
    assert (folder_of(service), service.task_ids() == task) == (source, False)
    holdfast(service.url, "pod", "move", "app-0", "--limit", "0", "--watch", "--timeout", "60")
    assert agent_of(service).number == target.number
    assert (folder_of(service) / "large").read_bytes() == (source / "large").read_bytes()
    assert_goes_on(source, folder_of(service))
    assert len(folders(service)) == 2


@pytest.mark.slow
def test_a_stopped_instance_moves(service):
    agent, source = agent_of(service), folder_of(service)
    holdfast(service.url, "maintenance", "start", agent.ip)
    wait_until("it is stopped", lambda: status(service, "app-0") == "KILLED")
    holdfast(service.url, "maintenance", "start", agent.ip, "--move", "--timeout", "60")
    assert agent_of(service).number != agent.number
    assert_goes_on(source, folder_of(service))


@pytest.mark.slow
def test_a_pause_that_lasts_too_long_ends_on_the_source(cluster, tmp_path):
    """The server writes much while it stops, which no estimate could know."""
    last_words = "trap 'head -c 30M /dev/urandom >data/dump; exit' TERM; "
    task = {**WRITER, "cmd": last_words + WRITER["cmd"], "kill-grace-period": 10}
    with Scheduler(cluster, definition(tmp_path, task), tmp_path).start() as service:
        service.wait_well()
        agent, source = agent_of(service), folder_of(service)
        options = (*SLOWLY, "--max-pause", "6s", "--watch", "--timeout", "60")
        assert "--max-pause" in holdfast(service.url, "pod", "move", "app-0", *options, fails=True)
        assert_stays(service, agent, source)
        assert (source / "dump").stat().st_size == 30 << 20
        holdfast(service.url, "pod", "pause", "app-0")


@pytest.mark.slow
def test_a_move_goes_on_after_the_death_of_its_target_and_of_its_source(service):
    cluster, agent, source = service.cluster, agent_of(service), folder_of(service)
    holdfast(service.url, "pod", "move", "app-0", *SLOWLY)
    for victim in (wait_copying(service), agent):
        wait_copying(service)
        cluster.agent_kill(victim.number)
        cluster.agent_start(victim.number)
        cluster.wait_for_agents([victim.number])
    if move_of(service)["phase"] == "failed":  # Mesos has missed the agent meanwhile
        assert_stays(service, agent, source)
    holdfast(service.url, "pod", "move", "app-0", "--limit", "0", "--watch", "--timeout", "100")
    assert (folder_of(service) / "large").read_bytes() == (source / "large").read_bytes()
    assert_goes_on(source, folder_of(service))
    wait_until("no half copy is left", lambda: len(folders(service)) == 2)


@pytest.mark.slow
def test_an_uninstall_during_a_move_leaves_nothing(cluster, tmp_path):
    service = Scheduler(cluster, definition(tmp_path), tmp_path).start()
    try:
        service.wait_well()
        (folder_of(service) / "large").write_bytes(os.urandom(20 << 20))
        holdfast(service.url, "pod", "move", "app-0", *SLOWLY)
        wait_copying(service)
        made, name = folders(service).values(), service.get("definitions/target")["name"]
        holdfast(service.url, "uninstall", "--yes-uninstall", name, "--watch", "--timeout", "100")
        assert [folder.exists() for folder in made] == [False, False]
    finally:
        service.kill()


@pytest.mark.slow
def test_a_copy_goes_on_while_no_scheduler_runs(service):
    source = folder_of(service)
    holdfast(service.url, "pod", "move", "app-0", "--limit", "4M")
    wait_copying(service)
    service.end(signal.SIGKILL)
    service.start()
    assert wait_ended(service)["phase"] == "done"
    assert "interrupted" not in service.log
    assert_goes_on(source, folder_of(service))
