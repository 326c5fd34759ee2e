"""Who fetches the `uris` of a pod, and what the scheduler says of it."""

from dataclasses import replace

import pytest

from holdfast.core.effects import ReadFetchError
from holdfast.core.events import StatusReceived
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.fetched import fetched_by_agent
from holdfast.core.records.plan import Status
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


def fail(world, code):
    """End all tasks as an executor does; return the effects."""
    effects = []
    for each in world.pod("db-0").tasks:
        del world.agent_of(f"db-0-{each.name}").tasks[each.id]
        signs = signs_of(TOLD, [(causes.CAUSES_LABEL, code)])
        status = TaskStatus(each.id, TaskState.FAILED, message=TOLD, signs=signs)
        effects += world.step(StatusReceived(replace(status, source="SOURCE_EXECUTOR")))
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


def test_agent_and_executor_take_turns_while_fetching_fails():
    world = deployed(service(PROVEN, DownloadSpec(PRIVATE)))
    turns = []
    for code in (*[causes.FETCH_FAILED] * 4, causes.DISK_FULL):
        fail(world, code)
        world.until(lambda: len(world.running()) == 2)
        turns.append(fetched_by_agent(world.pod("db-0")))
        assert len(listed(world)) == 2
    assert turns == [[OPEN], [], [OPEN], [], []]


def test_the_words_of_the_executor_are_the_cause():
    world = deployed(service(PROVEN))
    assert not [e for e in fail(world, causes.FETCH_FAILED) if isinstance(e, ReadFetchError)]
    failed = world.task("db-0", "node").failed
    assert (failed.kind, failed.text) == (FailureKind.FETCH, TOLD)


@pytest.mark.parametrize("release", ["0.2.0", "this"])
def test_a_checksum_restarts_nothing_and_applies_from_the_next_executor_on(release):
    with executors_of(release, lambda: release != "this"):
        world = deployed(service(OPEN))
    before, launches = world.pod("db-0").executor, len(world.launched)
    world.start(service(PROVEN))
    world.settle(30)
    assert (world.status(), len(world.launched)) == (Status.COMPLETE, launches)
    world.end("db-0-side")
    world.until(lambda: len(world.running()) == 2)
    assert world.pod("db-0").executor == before
    world.end("db-0-node")
    world.until(lambda: world.pod("db-0").executor != before)
    assert [each.sha256 for each in listed(world)] == [PROVEN.sha256]
    assert not fetched_by_agent(world.pod("db-0"))
