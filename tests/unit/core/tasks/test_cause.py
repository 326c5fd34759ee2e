import dataclasses

import pytest

from holdfast.core.effects import ReadFetchError
from holdfast.core.events import FetchErrorRead, StatusReceived
from holdfast.core.records.causes import plain_cause
from holdfast.core.records.failures import (
    FAILURE_CODEC,
    FAILURE_SERIES_SECONDS,
    FailureKind,
    LastFailure,
    next_failure,
)
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.tasks.cause import (
    describe_failures,
    describe_status,
    failure_kind_of,
    instance_cause,
    with_launch_error,
)
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.mesos.parse import parse_task_status
from holdfast.mesos.status_signs import signs_in
from holdfast.service.model import RLimitSpec
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import World

SPEC = dataclasses.replace(service().pods[0], uris=("https://me:pw@files/db.tgz",))


def heard(task_id, state, message, reason=""):
    return TaskStatus(task_id, state, message=message, reason=reason, signs=signs_in(message))


@pytest.mark.parametrize(
    ("message", "told"),
    [
        (
            "Memory limit exceeded: Requested: 96MB Maximum Used: 96MB\n\nMEMORY STATISTICS: \n...",
            "memory limit of 96 MB exceeded: raise `memory` in svc.yml",
        ),
        (
            "Failed to launch container: Failed to fetch all URIs for container '1': exited with 1",
            "cannot fetch https://(not shown)@files/db.tgz: `holdfast logs` tells why",
        ),
        ("exit code 1: no port", "exit code 1: no port"),
        (
            "Failed to create executor directory: No such user 'db' (/var/lib/mesos/work/runs/1)",
            "Failed to create executor directory: No such user 'db'. Create that user on the agent",
        ),
    ],
)
def test_what_mesos_says_is_told_in_plain_words(message: str, told: str) -> None:
    assert describe_status(heard("db-0", TaskState.FAILED, message), SPEC) == told


def test_what_cannot_be_fetched_without_files_of_its_own_is_the_executor() -> None:
    status = heard("db-0", TaskState.FAILED, "Failed to fetch all URIs for container")
    told = describe_status(status, dataclasses.replace(SPEC, uris=()))
    assert "does not reach its address (--host), or does not trust the certificate" in told
    assert "its disk is full" in told, "then the fetcher cannot write why it failed"


def test_a_limit_that_the_agent_may_not_raise() -> None:
    status = heard("db-0", TaskState.FAILED, "Executor terminated")
    locked = dataclasses.replace(SPEC, rlimits=(RLimitSpec("RLIMIT_MEMLOCK", None, None),))
    assert "CAP_SYS_RESOURCE, which it needs to set RLIMIT_MEMLOCK" in describe_status(
        status, locked, staging=True
    )
    assert describe_status(status, locked) == status.message  # it ran, and ended for another reason
    files = dataclasses.replace(SPEC, rlimits=(RLimitSpec("RLIMIT_NOFILE", 9, 9),))
    assert "ended on agent a1 before it started" in describe_status(
        status, files, staging=True, host="a1"
    )


@pytest.mark.parametrize(
    ("state", "message", "reason", "kind"),
    [
        (TaskState.FAILED, "Memory limit exceeded: Requested: 96MB", "", "out_of_memory"),
        (TaskState.FAILED, "Failed to fetch all URIs for container '1'", "", "fetch"),
        (TaskState.KILLED, "health check failed 3 times in a row: exit code 1", "", "health_check"),
        (TaskState.FAILED, "exit code 1: PANIC: No space left on device", "", "disk_full"),
        (TaskState.FAILED, "exit code 1: volume data is full: 0 of 9 MB", "", "disk_full"),
        (TaskState.FAILED, "Disk usage (2MB) exceeds quota (1MB)", "", "disk_full"),
        (TaskState.FAILED, "exit code 1: the queue is full", "", "crashed"),
        (TaskState.FAILED, "exit code 1: port 5432 is used by nc (process 7)", "", "port_in_use"),
        (
            TaskState.DROPPED,
            "Failed to create executor directory: No such user",
            "",
            "unknown_user",
        ),
        (TaskState.FAILED, "cannot mount", "REASON_CONTAINER_LAUNCH_FAILED", "not_started"),
        (TaskState.FAILED, "exit code 1: FATAL: bad option", "", "crashed"),
        (TaskState.FINISHED, "exit code 0", "", "ended"),
        (TaskState.UNREACHABLE, "health check timed out", "", "agent_lost"),
        (TaskState.FAILED, "Unreachable agent re-reregistered", "", "agent_lost"),
    ],
)
def test_the_kind_of_a_failure(state: TaskState, message: str, reason: str, kind: str) -> None:
    assert failure_kind_of(heard("db-0", state, message, reason=reason)) == kind


def test_failures_are_counted_until_there_is_none_for_a_day() -> None:
    first = next_failure(None, FailureKind.CRASHED, "exit code 1", 100.0)
    second = next_failure(first, FailureKind.DISK_FULL, "full", 500.0)
    assert (second.times, second.first, second.kind) == (2, 100.0, FailureKind.DISK_FULL)
    later = next_failure(second, FailureKind.CRASHED, "exit code 1", 501.0 + FAILURE_SERIES_SECONDS)
    assert (later.times, later.first) == (1, later.at)


def test_a_lost_agent_is_not_counted_with_failures_of_the_task() -> None:
    fetch = next_failure(None, FailureKind.FETCH, "cannot fetch it", 100.0)
    lost = next_failure(fetch, FailureKind.AGENT_LOST, "its agent was lost", 200.0)
    again = next_failure(lost, FailureKind.AGENT_LOST, "its agent was lost", 300.0)
    assert (lost.times, again.times, again.first) == (1, 2, 200.0)
    assert next_failure(again, FailureKind.FETCH, "cannot fetch it", 400.0).times == 1


def test_how_often_it_failed_is_told_apart_from_why_it_did_last() -> None:
    crash, lost = (
        LastFailure(kind, text, 9.0, 1, 9.0)
        for kind, text in (
            (FailureKind.CRASHED, "exit code 1"),
            (FailureKind.AGENT_LOST, "its agent was lost"),
        )
    )
    task = Task("server", "1", "c", TaskState.FAILED, failure_count=1, last_failure=crash)
    assert describe_failures(task) == "server failed once (exit code 1)"
    task = dataclasses.replace(task, failure_count=3)
    assert describe_failures(task) == "server failed 3 times in a row (last: exit code 1)"
    task = dataclasses.replace(task, last_failure=lost)
    assert describe_failures(task) == "server failed 3 times in a row, and then its agent was lost"


def test_a_full_disk_is_no_fault_of_the_file_server() -> None:
    fetch = LastFailure(FailureKind.FETCH, "cannot fetch it", 5.0, 1, 5.0)
    found = with_launch_error(fetch, "cannot fetch http://x/y: No space left on device")
    assert found.kind is FailureKind.DISK_FULL
    assert found.text.startswith("the disk of the agent is full: ")
    assert with_launch_error(fetch, "cannot fetch http://x/y: HTTP 404").kind is FailureKind.FETCH


def test_an_unknown_kind_is_not_guessed() -> None:
    failed = LastFailure(FailureKind.CRASHED, "exit code 1", 5.0, 2, 1.0, ("data",))
    assert FAILURE_CODEC.from_json(FAILURE_CODEC.to_json(failed)) == failed
    with pytest.raises(ValueError, match="eaten"):
        FAILURE_CODEC.from_json({**FAILURE_CODEC.to_json(failed), "kind": "eaten"})


def failed(at: float) -> LastFailure:
    return LastFailure(FailureKind.CRASHED, "exit code 1", at, 1, at)


def test_what_is_wrong_now_is_the_cause_and_not_what_was() -> None:
    well = Task("server", "1", "c", TaskState.RUNNING, ready=True, last_failure=failed(900.0))
    down = Task("proxy", "2", "c", TaskState.FAILED, last_failure=failed(100.0))
    found = instance_cause(Pod("db", 0, tasks=(well, down)))
    assert found is not None
    assert (found.task, found.over) == ("proxy", False)
    found = instance_cause(Pod("db", 0, tasks=(well,)))
    assert found is not None
    assert (found.task, found.over) == ("server", True)


@pytest.mark.parametrize(
    ("kind", "blamed"), [(FailureKind.CRASHED, "server"), (FailureKind.OUT_OF_MEMORY, "backup-a")]
)
def test_a_backup_that_fails_after_its_server_is_not_the_cause(kind, blamed) -> None:
    server = Task("server", "1", "c", TaskState.FAILED, last_failure=failed(100.0))
    later = LastFailure(kind, "exit code 72", 101.0, 1, 101.0)
    backup = Task("backup-a", "2", "c", TaskState.FAILED, plan_run="backup-a/1", last_failure=later)
    assert instance_cause(Pod("db", 0, tasks=(server, backup))).task == blamed


def test_an_instance_that_runs_but_is_not_ready_has_a_cause() -> None:
    waits = Task(
        "server", "1", "c", TaskState.RUNNING, message=plain_cause("exit code 22: 503"), since=7.0
    )
    found = instance_cause(Pod("db", 0, tasks=(waits,)))
    assert found is not None
    assert found.failed == LastFailure(FailureKind.NOT_READY, waits.message.text, 7.0, 1, 7.0)
    # One that has just failed is only about to start again.
    again = dataclasses.replace(
        waits, message=plain_cause(""), failure_count=1, last_failure=failed(5.0)
    )
    found = instance_cause(Pod("db", 0, tasks=(again,)))
    assert found is not None
    assert found.failed.kind is FailureKind.CRASHED


def test_a_job_that_has_since_succeeded_is_not_the_cause() -> None:
    server = Task("server", "1", "c", TaskState.RUNNING, ready=True)
    job = Task(
        "job",
        "2",
        "c",
        TaskState.FINISHED,
        plan_run="job/3",
        since=200.0,
        last_failure=failed(100.0),
    )
    assert instance_cause(Pod("db", 0, tasks=(server, job))) is None
    crashed = dataclasses.replace(server, last_failure=failed(50.0))
    assert instance_cause(Pod("db", 0, tasks=(crashed, job))).task == "server"


def test_without_failures_there_is_no_cause() -> None:
    well = Task("server", "1", "c", TaskState.RUNNING, ready=True)
    assert instance_cause(Pod("db", 0, tasks=(well,))) is None


def test_a_failure_outlives_the_relaunch_and_the_scheduler() -> None:
    world = World(service(1)).settle()
    world.end("db-0-node")
    world.settle()
    world.start(service(1))
    world.settle()
    found = instance_cause(world.core.ledger.pods["db-0"])
    assert found is not None
    assert (found.task, found.over, found.failed.times) == ("node", True, 1)


def test_a_lost_agent_is_the_cause_also_when_it_is_back() -> None:
    world = World(service(1)).settle()
    world.lose(1)
    world.settle(2)
    found = instance_cause(world.core.ledger.pods["db-0"])
    assert found is not None
    assert (found.failed.kind, found.over) == (FailureKind.AGENT_LOST, False)
    world.find(1)
    found = instance_cause(world.core.ledger.pods["db-0"])
    assert found is not None
    assert (found.failed.kind, found.over) == (FailureKind.AGENT_LOST, True)


def test_why_a_fetch_failed_is_read_from_the_agent() -> None:
    world = World(service(1)).settle()
    first = world.core.ledger.pods["db-0"].tasks[0].id
    executor = world.core.ledger.pods["db-0"].executor_id
    said = heard(first, TaskState.FAILED, "Failed to fetch all URIs for container 1")
    (question,) = [e for e in world.step(StatusReceived(said)) if isinstance(e, ReadFetchError)]
    assert (question.pod, question.task_id) == ("db-0", first)
    world.end("db-0-node")
    world.settle()  # it is launched again before the answer comes
    assert question.failed_executor_id == executor != world.core.ledger.pods["db-0"].executor_id
    world.step(FetchErrorRead("db-0", first, "cannot fetch it: HTTP 404"))
    found = instance_cause(world.core.ledger.pods["db-0"])
    assert found is not None
    assert (found.failed.text, found.failed.times) == ("cannot fetch it: HTTP 404", 1)


@pytest.mark.parametrize(
    ("source", "parts"),
    [("SOURCE_AGENT", " (64 MB of tasks, 32 MB of the executor)"), ("SOURCE_EXECUTOR", "")],
)
def test_the_memory_limit_of_an_instance_names_the_part_of_the_executor(source, parts):
    world = World(service())
    world.settle()
    name, pod = next((name, pod) for name, pod in world.core.ledger.pods.items() if pod.tasks)
    status = heard(pod.tasks[0].id, TaskState.FAILED, "Memory limit exceeded: Requested: 96MB")
    world.step(StatusReceived(dataclasses.replace(status, source=source)))
    told = f"memory limit of 96 MB exceeded{parts}: raise `memory` in svc.yml"
    assert instance_cause(world.pod(name)).failed.text == told


CGROUPS_2 = "Memory limit exceeded: \nMEMORY STATISTICS post-OOM: \nanon: 90MB\n"


@pytest.mark.parametrize(
    ("message", "limited", "limit"),
    [
        (CGROUPS_2, 96, "of 96 MB "),
        (CGROUPS_2, 0, ""),
        (f"killed by signal SIGKILL: {CGROUPS_2}", None, ""),
        ("killed by signal SIGKILL: Memory limit exceeded: Requested: 64MB", None, "of 64 MB "),
        ("other words", None, ""),
    ],
)
def test_out_of_memory_is_known_by_its_reason(message, limited, limit):
    """clusterd 5ce2c80bd: isolators/cgroups2/controllers/memory.cpp"""
    sent = {"task_id": {"value": "t"}, "state": "TASK_FAILED", "message": message}
    if limited is not None:
        sent["limitation"] = {"resources": [{"name": "mem", "scalar": {"value": limited}}]}
    status = parse_task_status({**sent, "reason": "REASON_CONTAINER_LIMITATION_MEMORY"})
    assert failure_kind_of(status) is FailureKind.OUT_OF_MEMORY
    assert (
        describe_status(status, SPEC) == f"memory limit {limit}exceeded: raise `memory` in svc.yml"
    )


def test_an_agent_that_enforces_sizes_names_the_full_volume():
    """Mesos 1.11.0: isolators/posix/disk.cpp gives the resources of the path as the limitation."""
    disk = {"persistence": {"id": "v"}, "volume": {"container_path": "data", "mode": "RW"}}
    sent = {
        "task_id": {"value": "t"},
        "state": "TASK_FAILED",
        "reason": "REASON_CONTAINER_LIMITATION_DISK",
        "limitation": {"resources": [{"name": "disk", "scalar": {"value": 1}, "disk": disk}]},
    }
    assert parse_task_status(sent).signs.full_volumes == ("data",)


@pytest.mark.parametrize(
    ("runs_again", "seconds", "times"), [(False, 0.0, 1), (True, 75.0, 1), (True, 400.0, 0)]
)
def test_the_reason_names_a_full_disk_once_if_that_may_have_ended_the_agent(
    runs_again, seconds, times
):
    world, full = World(service()).settle(), "No space left on device"
    task, agent = world.pod("db-0").tasks[0], world.agent_of("db-0-node")
    del agent.tasks[task.id]
    world.step(StatusReceived(heard(task.id, TaskState.FAILED, full)))
    if runs_again:
        world.settle().step(after=seconds)
    world.lose(int(world.pod("db-0").reservation.agent_id.removeprefix("agent-")))
    reason = world.settle().core.view(world.now).explanations["db-0"].reason
    assert "it waits until" in reason
    assert reason.count(full) == times


def dropped_by_agent(world: World, reason: str) -> Task:
    task_id = world.task("db-0", "node").id
    status = TaskStatus(
        task_id, TaskState.DROPPED, agent_id="agent-1", source="SOURCE_AGENT", reason=reason
    )
    world.step(StatusReceived(status))
    return world.task("db-0", "node")


@pytest.mark.parametrize("reason", ["REASON_RECONCILIATION", "REASON_EXECUTOR_TERMINATED"])
def test_a_running_task_that_its_agent_has_forgotten_was_lost(reason: str) -> None:
    task = dropped_by_agent(World(service(1)).settle(), reason)
    assert (task.state, task.failure_count) == (TaskState.GONE, 0)
    assert task.last_failure is not None
    assert task.last_failure.kind is FailureKind.AGENT_LOST


def test_a_launch_that_its_agent_has_forgotten_counts_for_the_backoff() -> None:
    world = World(service(1))
    world.behaviour["node"] = ()
    task = dropped_by_agent(world.settle(3), "REASON_EXECUTOR_TERMINATED")
    assert (task.state, task.failure_count) == (TaskState.GONE, 1)
