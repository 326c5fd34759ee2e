"""What the executor reports of volumes and checks."""

import base64
import errno
import json
import os
import subprocess
import sys
import time
from unittest.mock import Mock

import pytest

from holdfast_executor import checks, reporter
from holdfast_executor.contract import framework_message
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.report import READINESS, CheckState, Report, decode, encode
from holdfast_executor.contract.volume_use import VolumeState, VolumeUse
from holdfast_executor.reactor import Reactor
from holdfast_executor.stamps.keeper import StampKeeper
from holdfast_executor.stamps.step import Stamps
from holdfast_executor.volumes import meter
from holdfast_executor.volumes.probe import Probe, probe
from tests.sampling import sample
from tests.unit.executor.fake_agent import eventually
from tests.unit.executor.test_executor_tasks import readiness

REPORT = Report(
    {"v": VolumeUse(1.0, 3.0, 2.0)},
    {"v": VolumeState(inodes=9, fault="read-only", counted_ago=None)},
    {"t": {READINESS: CheckState(failing_for=30.0, output='exit code 1: "no"')}},
)


def test_a_report_arrives_whole_and_release_0_4_0_finds_the_use_in_it():
    assert decode(encode(REPORT)) == REPORT
    assert set(json.loads(base64.b64decode(encode(REPORT)))) == {"volume_use", "requires"}
    found = framework_message.decode("volume_use", encode(REPORT))
    as_in_0_4_0 = {id_: VolumeUse(*map(float, numbers)) for id_, numbers in found.items()}
    assert as_in_0_4_0["v"] == REPORT.use["v"]


def with_rest(rest):
    return framework_message.encode("volume_use", {f"report {rest}": [0, 0, 0]}, [])


def test_what_a_later_release_adds_to_a_report_is_skipped():
    later = '{"volumes": {"v": {"inodes": 9, "wear": [1]}}, "fans": 2}'
    assert decode(with_rest(later)) == Report({}, {"v": VolumeState(inodes=9)}, {})


@pytest.mark.parametrize(
    "rest", ["[]", '{"volumes": {"v": {"disk": NaN}}}', '{"checks": {"t": {"k": {"ago": null}}}}']
)
def test_a_report_with_wrong_types_is_refused(rest):
    with pytest.raises(ValueError, match="the use of volumes"):
        decode(with_rest(rest))


def verdicts(results, seconds):
    streak, found = checks.Streak(), ""
    for number, result in enumerate(results):
        patience = checks.PATIENCE[READINESS]
        streak = checks.streak_after(patience, streak, number * seconds, result == "+", "why")
        found += "." if streak.failing_since is None else "F"
    return found


def test_a_check_counts_as_failing_after_some_failures_and_some_time():
    assert verdicts("+--+--+----+-+++", 10) == ".........FFFFFF."
    assert verdicts("+" + "-" * 8, 3) == "........F"
    assert verdicts("+--+", 300) == "...."


def test_a_readiness_check_slows_down_once_it_has_passed():
    streak = checks.Streak(length=1, began=100.0)
    assert checks.readiness_pause(2, None, 900, 5) == 2
    pauses = [checks.readiness_pause(2, streak, now, 0.1) for now in (101, 130, 200, 9000)]
    assert pauses == [2, 5, 10, 10]
    assert [checks.readiness_pause(2, streak, 9000, took) for took in (3, 50)] == [30, 60]
    assert checks.readiness_pause(120, streak, 9000, 0.1) == 120


def test_a_probe_leaves_no_trace_and_knows_its_folder(tmp_path):
    volume = tmp_path / "data"
    volume.mkdir()
    before = volume.stat().st_mtime_ns
    first = probe(str(volume), ())
    assert (first.fault, first.inodes) == ("", os.statvfs(volume).f_files)
    assert (os.listdir(volume), volume.stat().st_mtime_ns) == ([], before)
    volume.rename(tmp_path / "away")
    assert probe(str(volume), first.folder).fault == "vanished"
    volume.mkdir()
    assert probe(str(volume), first.folder).error == "another folder is in its place"


@pytest.mark.parametrize(
    ("number", "fault"),
    [
        (errno.EROFS, "read-only"),
        (errno.EIO, "io-error"),
        (errno.EUCLEAN, "io-error"),
        (errno.EDQUOT, "no-space"),
        (errno.EOPNOTSUPP, ""),
        (errno.EACCES, ""),
    ],
)
def test_a_probe_tells_why_a_write_fails(tmp_path, monkeypatch, number, fault):
    def refuse(*_, **_options):
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(os, "open", refuse)
    found = probe(str(tmp_path), ())
    assert (found.fault, found.disk > 0) == (fault, True)


@pytest.mark.parametrize("number", [errno.EACCES, errno.EPERM])
def test_a_folder_that_took_writes_and_now_refuses_them_is_a_fault(tmp_path, monkeypatch, number):
    def refuse(*_, **_options):
        raise OSError(number, os.strerror(number))

    last = probe(str(tmp_path), ())
    monkeypatch.setattr(os, "open", refuse)
    for _ in range(2):
        last = probe(str(tmp_path), last.folder, last.writer)
        assert last.fault == "denied"
    monkeypatch.undo()
    assert probe(str(tmp_path), last.folder, last.writer).fault == ""


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.parametrize(("owner", "mode"), [(0, 0o700), (4321, 0o500)])
def test_root_sees_that_a_server_of_another_user_is_shut_out(tmp_path, owner, mode):
    os.chown(tmp_path, 4321, -1)
    last = probe(str(tmp_path), ())
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=4321, cwd="/"):
        assert probe(str(tmp_path), last.folder, last.writer).fault == ""
        os.chown(tmp_path, owner, -1)
        tmp_path.chmod(mode)
        last = probe(str(tmp_path), last.folder, last.writer)
        assert last.fault == "denied"
        assert (
            last.error == f"user 4321 could write to it; it has owner {owner} and mode {mode:04o}"
        )
    assert probe(str(tmp_path), last.folder, last.writer).fault == "", "that user runs nothing now"


@pytest.mark.parametrize("free", [-1, 2**64 - 1])
def test_a_file_system_without_a_limit_of_inodes_has_no_count(tmp_path, monkeypatch, free):
    """CephFS tells how many there are, and all bits set for the free ones."""
    told = os.statvfs_result((4096, 4096, 1000, 900, 900, 5000, free, free, 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda _path: told)
    found = probe(str(tmp_path), ())
    assert (found.inodes, found.inodes_free) == (0, 0)


class Clocked(Reactor):
    """Its clock is set by hand, and it waits only for the children of a meter."""

    time = 0.0

    def now(self):
        return self.time

    def finish(self):
        while self._children:
            pid = next(iter(self._children))
            self._children.pop(pid)(os.waitpid(pid, 0)[1])


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_probe_that_hangs_ages_and_an_error_outlasts_one_good_probe(tmp_path, monkeypatch):
    reactor, groups = Clocked(), {}
    volume = meter.VolumeMeter(reactor, groups, str(tmp_path), False, lambda: None)

    def after(seconds, found=probe):
        reactor.time += seconds
        monkeypatch.setattr(meter, "probe", found)
        volume.measure()
        reactor.finish()
        return volume.state()

    assert after(0).counted_ago == 0
    assert after(60, lambda *_: Probe("io-error", "Input/output error")).fault == "io-error"
    assert [after(60).fault_for for _ in range(5)] == [60, 120, 180, 240, 0]
    for room, fault in (({"free": 9}, "no-space"), ({"free": 91}, ""), ({"inodes_free": 5000}, "")):
        assert after(60, lambda *_: Probe("no-space")).fault == "no-space"
        assert after(60, lambda *_, room=room: Probe(**room)).fault == fault

    monkeypatch.setattr(meter, "probe", lambda *_: time.sleep(60))
    volume.measure()
    reactor.time += 400
    volume.measure()
    (pid,) = groups
    try:
        assert volume.state().probed_ago == 400
        eventually(lambda: len(os.listdir(f"/proc/{pid}/fd")) == 4, "only 0 to 2 and its pipe")
    finally:
        os.kill(pid, 9)
        reactor.finish()


HOLDS = """
import ctypes, mmap, os, sys
for path in sys.argv[2:]:
    file = os.open(path, os.O_RDONLY)
    if sys.argv[1] == "mapped":
        ctypes.CDLL(None).mmap(None, 4096, mmap.PROT_READ, mmap.MAP_SHARED, file, 0)
        os.close(file)
if sys.argv[1] == "chroot":
    os.chroot(os.path.commonpath(sys.argv[2:]))
print(flush=True)
sys.stdin.read()
"""


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
@pytest.mark.parametrize("how", sample(["open", "mapped", "chroot"]))
def test_a_deleted_file_counts_once_and_for_its_own_volume_until_it_is_closed(tmp_path, how):
    if how != "open" and os.geteuid():
        pytest.skip("needs root")
    names = ["real/logs/a", "real/linked", f"real/{meter.COPIES}/a", "real2/a"]
    files = [tmp_path / name for name in names]
    for file in files:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(os.urandom(2 << 20))
    (tmp_path / "data").symlink_to("real")
    os.link(files[1], tmp_path / "real/other name")
    reactor = Clocked()
    volume = meter.VolumeMeter(reactor, {}, str(tmp_path / "data"), False, lambda: None)

    def measured():
        volume.measure()
        reactor.finish()
        return round(volume.use().used), round(volume.state().deleted)

    command = [sys.executable, "-c", HOLDS, how, *files, files[0]]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        assert measured() == (4, 0)
        for file in files:
            file.unlink()
        files[0].parent.rmdir()
        assert measured() == (4, 2)
    assert measured() == (2, 0)


@pytest.mark.slow
def test_a_readiness_check_that_fails_later_is_reported_and_logged_once(agent, executor):
    check = readiness('test ! -e broken || { echo "no link $(date +%N): $DB_PASSWORD"; exit 3; }')
    executor.launch(TaskLaunch("sleep 300", {"DB_PASSWORD": "correct-horse"}), check=check)
    eventually(lambda: len(agent.updates) == 2, "it is ready")

    def state():
        return decode(agent.messages[-1]).checks["t1"][READINESS] if agent.messages else None

    (executor.sandbox / "broken").touch()
    failing = eventually(state, "it is reported", 40)
    assert failing.failing_for >= 20
    assert failing.output.startswith("exit code 3: no link")
    assert "correct-horse" not in failing.output
    (executor.sandbox / "broken").unlink()
    eventually(lambda: state().failing_for is None, "it is over", 30)
    assert {update["state"] for update in agent.updates} == {"TASK_RUNNING"}
    assert executor.read("stderr").count("readiness check") == 3
    agent.kill("t1")
    assert executor.wait() == 0


def test_a_disk_that_fills_or_has_room_again_is_measured_and_reported_at_once(monkeypatch):
    disk, volume, reactor = Mock(f_blocks=999, f_frsize=1 << 20, f_bavail=500), Mock(), Mock()
    monkeypatch.setattr(reporter, "os", Mock(statvfs=lambda _: disk))
    monkeypatch.setattr(reporter, "measured_volumes", lambda *_: [("v", "data", False)])
    monkeypatch.setattr(reporter, "VolumeMeter", lambda *_: volume)
    volume.busy, volume.state.return_value, sent = False, VolumeState(), []
    volume.use.return_value = REPORT.use["v"]
    stamps = Stamps(reactor, StampKeeper(reactor, {}, print), print)
    reporter.Reporter(reactor, {}, dict, stamps, sent.append).start("sandbox", {})
    for free, reports in ((400, 1), (19, 2), (0, 2), (20, 3), (300, 3)):
        disk.f_bavail = free
        timers = [call.args for call in reactor.call_later.call_args_list]
        [then for seconds, then in timers if seconds == reporter.LOOK_SECONDS][-1]()
        assert (volume.measure.call_count, len(sent)) == (reports, reports)
