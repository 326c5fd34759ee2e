"""Who fetches the `uris` of a pod, and what the scheduler says of it."""

from dataclasses import replace

import pytest

from holdfast.core.effects import ReadFetchError
from holdfast.core.events import StatusReceived
from holdfast.core.launch.fetching import handed_to_agent
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.fetched_files import fetched_by_agent
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.mesos.parse import parse_labels
from holdfast.mesos.status_signs import signs_of
from holdfast.service.model import DownloadSpec
from holdfast_executor.contract import DOWNLOADS_LABEL, causes, downloads
from tests.older_executors import executors_of
from tests.unit.core.test_plan_engine import DATA, build, deployed, task, with_pod

OPEN, PRIVATE = "https://files/db.tgz", "https://files/jre.tgz?token=abcdefgh"
PLAIN, LOCAL = "https://files/plain.tgz", "/opt/local.tgz"
PROVEN = DownloadSpec(OPEN, "1" * 64, mirrors=("http://near/db.tgz",))
TOLD = "cannot fetch db.tgz: files: HTTP 404 Not Found. Nothing was started"


def service(*items):
    uris = tuple(getattr(each, "uri", each) for each in items)
    specs = tuple(each for each in items if isinstance(each, DownloadSpec))
    tasks = task("node", volumes=DATA), task("side", essential=False)
    return with_pod(build(*tasks, count=1), uris=uris, downloads=specs)


def listed(world):
    labels = parse_labels(world.pod("db-0").executor["labels"])
    return downloads.decode(labels.get(DOWNLOADS_LABEL, "[]"))


def fail(world, code, told=TOLD, source="SOURCE_EXECUTOR"):
    """End all tasks as an executor or an agent does; return the effects."""
    effects = []
    for each in world.pod("db-0").tasks:
        del world.agent_of(f"db-0-{each.name}").tasks[each.id]
        signs = signs_of(told, [(causes.CAUSES_LABEL, code)])
        status = TaskStatus(each.id, TaskState.FAILED, message=told, signs=signs)
        effects += world.step(
            StatusReceived(replace(status, source=source, raw={"source": source}))
        )
    return effects


def test_the_executor_gets_the_mappings_and_the_agent_what_it_alone_can_fetch():
    world = deployed(service(PLAIN, PROVEN, DownloadSpec(LOCAL, "2" * 64)))
    _, *uris = world.pod("db-0").executor["command"]["uris"]
    assert [each["output_file"] for each in uris] == [
        ".fetched/0/plain.tgz",
        ".fetched/2/local.tgz",
    ]
    assert listed(world) == [
        downloads.Download(1, "db.tgz", OPEN, PROVEN.sha256, "", PROVEN.mirrors),
        downloads.Download(2, "local.tgz", LOCAL, "2" * 64),
    ]


DB, JRE = (causes.FETCH_FAILED, TOLD), (causes.FETCH_FAILED, TOLD.replace("db.", "jre."))
CRASH = causes.FETCH_FAILED, "cannot fetch its files: exit code 1. Nothing was started"
AGENT = causes.FETCH_FAILED, "Failed to fetch all URIs", "SOURCE_AGENT"


@pytest.mark.parametrize(
    ("failures", "turns"),
    [
        ([DB, DB, DB, AGENT], [[OPEN], [], [OPEN], []]),
        ([JRE], [[PRIVATE]]),
        ([DB, JRE, JRE], [[OPEN], [OPEN, PRIVATE], []]),
        ([CRASH, CRASH], [[OPEN, PRIVATE], []]),
        ([AGENT], [[]]),
        ([(causes.DISK_FULL, TOLD)], [[]]),
    ],
)
def test_the_agent_gets_only_the_files_that_the_executor_has_failed_to_get(failures, turns):
    world = deployed(service(PROVEN, DownloadSpec(PRIVATE)))
    for failure, turn in zip(failures, turns, strict=True):
        fail(world, *failure)
        world.until(lambda: len(world.running()) == 2)
        assert fetched_by_agent(world.pod("db-0")) == turn
        assert len(listed(world)) == 2


def test_a_failure_before_the_last_launch_gives_the_agent_nothing():
    world = deployed(defined := service(PROVEN))
    fail(world, *DB)
    pod, (spec,) = world.pod("db-0"), defined.pods
    assert handed_to_agent(pod, spec) == {OPEN}
    later = replace(pod.task("side"), launched_at=pod.task("node").last_failure.at + 1)
    assert not handed_to_agent(pod.with_task(later), spec)


def test_a_corrected_checksum_reaches_the_instance_that_fails():
    world = deployed(service(PROVEN))
    fail(world, *DB)
    world.start(service(replace(PROVEN, sha256="2" * 64)))
    world.until(lambda: len(world.running()) == 2)
    assert [each.sha256 for each in listed(world)] == ["2" * 64]


def test_the_words_of_the_executor_are_the_cause():
    world = deployed(service(PROVEN))
    assert not [e for e in fail(world, causes.FETCH_FAILED) if isinstance(e, ReadFetchError)]
    failed = world.task("db-0", "node").last_failure
    assert (failed.kind, failed.text) == (FailureKind.FETCH, TOLD)


@pytest.mark.parametrize("release", ["0.2.0", "this"])
def test_a_checksum_restarts_nothing_and_applies_from_the_next_executor_on(release):
    with executors_of(release, lambda: release != "this"):
        world = deployed(service(OPEN))
    before, launches = world.pod("db-0").executor, len(world.launched)
    world.start(service(PROVEN))
    world.settle(30)
    assert (world.status(), len(world.launched)) == (PlanStatus.COMPLETE, launches)
    world.end("db-0-side")
    world.until(lambda: len(world.running()) == 2)
    assert world.pod("db-0").executor == before
    world.end("db-0-node")
    world.until(lambda: world.pod("db-0").executor != before)
    assert [each.sha256 for each in listed(world)] == [PROVEN.sha256]
    assert not fetched_by_agent(world.pod("db-0"))
