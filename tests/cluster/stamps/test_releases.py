"""The upgrade from the last release without stamps, and the ways back and forward again."""

import os

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.stamps.rows import (
    ALARMS,
    WATCH,
    definition,
    lines,
    needs_restic,
    stamp_on,
    with_backups,
)
from tests.cluster.test_upgrades import CHANGING, data_of, wait_healthy
from tests.releases import definitions
from tests.releases.install import PRESENT, installed
from tests.releases.scheduler import Scheduler
from tests.releases.table import BY_VERSION

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900), needs_restic]

RELEASE = BY_VERSION["0.17.0"]


@pytest.fixture(scope="module")
def old():
    return installed(RELEASE)


@pytest.fixture(scope="module")
def cluster(old, tmp_path_factory):
    spec = ClusterSpec(agents=2, ping_timeout_seconds=30)
    with running(tmp_path_factory.mktemp("stamps") / "cluster", spec, keep_logs=True) as shared:
        yield shared


class Site:
    """A service whose scheduler changes between the releases."""

    def __init__(self, scheduler):
        self.scheduler, self.service = scheduler, scheduler.service()

    @property
    def data(self):
        return data_of(self.service, "app-0")

    @property
    def server(self):
        return self.service.tasks()["app-0-server"]

    def deploy(self, installation):
        self.scheduler.start(installation)
        self.wait_serving()
        (self.data / "rows").write_text("precious\n")

    def wait_serving(self):
        self.service.wait_deployed()
        self.service.wait("it serves", lambda: self.server[0] in lines(self.data / "starts"))

    def change_to(self, installation):
        """Let a scheduler of that release take over, which must restart nothing."""
        before = self.server, lines(self.data / "starts")
        self.assert_no_alarm()
        self.scheduler.stop()
        self.scheduler.start(installation)
        wait_healthy(self.service)
        assert (self.server, lines(self.data / "starts")) == before
        assert not self.scheduler.kinds_of_calls() & CHANGING

    def relaunch(self, *command):
        with self.service.relaunching("app-0-server"):
            self.service.holdfast(*command)
        self.wait_serving()
        assert lines(self.data / "rows") == ["precious"]

    def restart(self):
        self.relaunch("pod", "restart", "app-0")

    def move(self):
        source = self.data
        self.relaunch("pod", "move", "app-0", *WATCH)
        assert self.data != source

    def back_up_and_restore(self):
        former = self.data
        self.relaunch("backup", "now", "copy", *WATCH)
        self.relaunch("restore", "latest", "--confirm", "app-0", *WATCH)
        assert self.data != former

    def listed_stamp(self):
        return next(v["stamp"] for v in self.service.get("volumes") if v["id"] == self.data.name)

    def assert_stamped(self):
        assert stamp_on(self.data)["volume"] == self.data.name
        assert "state" not in stamp_on(self.data)
        assert self.listed_stamp() == {"state": "stamped", "reason": None}

    def assert_no_alarm(self):
        log = self.scheduler.log.splitlines()
        assert [line for line in log if any(alarm in line for alarm in ALARMS)] == []


@pytest.fixture
def site(cluster, tmp_path):
    folder = tmp_path / "scheduler"
    options = definitions.prepare(folder, RELEASE.format)
    definitions.write(folder, "svc.yml", definition(with_backups()))
    with Scheduler(cluster, folder, 8080, "svc.yml", *options) as scheduler:
        site = Site(scheduler)
        yield site
        site.assert_no_alarm()


def test_the_upgrade_restarts_nothing_and_the_next_start_stamps_the_volume(site, old):
    site.deploy(old)
    site.change_to(PRESENT)
    assert stamp_on(site.data) is None
    reason = "it has no stamp: it gets one when its instance restarts"
    assert site.listed_stamp() == {"state": "none", "reason": reason}
    site.restart()
    site.assert_stamped()

    # The new executor runs on under the old scheduler.
    site.change_to(old)
    site.change_to(PRESENT)
    site.restart()
    site.assert_stamped()

    # The old executor runs on a stamped volume, and leaves the stamp as it is.
    site.change_to(old)
    site.restart()
    site.change_to(PRESENT)
    site.restart()
    site.assert_stamped()


def test_stamps_that_the_old_release_has_copied_block_nothing(site, old):
    site.deploy(PRESENT)
    stamped = site.data.name
    site.change_to(old)
    site.restart()
    site.move()
    assert stamp_on(site.data)["volume"] == stamped
    site.change_to(PRESENT)
    site.restart()
    site.assert_stamped()

    stamped = site.data.name
    site.change_to(old)
    site.back_up_and_restore()
    assert stamp_on(site.data)["volume"] == stamped
    site.change_to(PRESENT)
    site.move()  # from an old executor, on a volume with the stamp of another one
    site.assert_stamped()
    site.restart()

    # That backup has the stamp in it.
    site.relaunch("restore", "latest", "--confirm", "app-0", *WATCH)
    site.assert_stamped()
    site.restart()


def test_the_two_ends_of_a_move_may_be_of_different_releases(site, old):
    site.deploy(PRESENT)
    site.change_to(old)
    site.move()  # from a new executor to an old one
    site.change_to(PRESENT)
    site.restart()
    site.assert_stamped()

    site.change_to(old)
    site.restart()
    site.change_to(PRESENT)
    source = site.data
    assert stamp_on(source)["volume"] == source.name
    site.move()  # from an old executor on a stamped volume to a new one
    site.assert_stamped()
    site.restart()
    site.relaunch("volumes", "restore", source.name, "--confirm", source.name)
    assert site.data == source
    site.assert_stamped()


def test_the_old_release_may_return_to_the_source_of_a_move(site, old):
    site.deploy(PRESENT)
    source = site.data
    site.move()
    site.change_to(old)
    site.relaunch("volumes", "restore", source.name, "--confirm", source.name)
    assert (site.data, stamp_on(source)["state"]) == (source, "left")
    site.change_to(PRESENT)
    site.restart()
    site.assert_stamped()


@pytest.mark.parametrize("interrupted", [False, True], ids=["at_once", "after_a_restart"])
def test_the_old_release_finishes_a_move_that_this_one_has_begun(site, old, interrupted):
    site.deploy(PRESENT)
    source, large = site.data, os.urandom(20 << 20)
    (source / "large").write_bytes(large)
    site.service.holdfast("pod", "move", "app-0", "--limit", "200K")
    site.service.wait("bytes arrive", lambda: site.service.get("moves")["moves"][0]["done"])
    site.change_to(old)
    if interrupted:  # the copy goes on between executors of the old release
        site.restart()
    site.relaunch("pod", "move", "app-0", "--limit", "0", *WATCH)
    assert site.data != source
    site.change_to(PRESENT)
    site.restart()
    site.assert_stamped()
    assert (site.data / "large").read_bytes() == large
