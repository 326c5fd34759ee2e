"""How a standby site of services/postgres compares its history with that of its source."""

import importlib
import json
import shlex
from contextlib import nullcontext
from unittest.mock import Mock

import pytest
import wal
from wal_rules import PROMOTED, Refused, Segment, lsn, switches

from tests.unit.services.test_postgres_backrest_rules import SIZE, backup
from tests.unit.services.test_postgres_sites import STANDBY, STOPPED, WRITER
from tests.unit.services.test_postgres_wal import RECORDS, segment

RESTORED = "after LSN 0/7000028, restored at 2026-11-24T07:30:00+00:00"


def line(parent, number, reason=PROMOTED):
    """Return the line of a history file that leaves a timeline within that segment."""
    return f"{parent}\t{lsn(number * SIZE + 400)}\t{reason}\n"


# The history files of an archive, by timeline. A restore is followed by Patroni's promotion.
FIRST = {1: ""}
FAILOVER = {2: line(1, 7)}
RESTORE = {2: line(1, 7, RESTORED), 3: line(1, 7, RESTORED) + line(2, 8)}
TWICE = {**RESTORE, 4: line(1, 5, RESTORED), 5: line(1, 5, RESTORED) + line(4, 6)}
UNDONE = {**RESTORE, 4: line(1, 10), 5: line(1, 10) + line(4, 11)}
SWITCHED_BACK = {2: line(1, 7), 3: line(1, 7) + line(2, 9)}


@pytest.fixture
def history(program):
    return importlib.import_module("standby.history")


@pytest.fixture
def newest(history):
    return lambda files, system="7": history.History(system, max(files), files[max(files)])


@pytest.fixture
def standby(history):
    """Return a standby that has replayed all before a segment of the newest of these timelines."""

    def server(files, number):
        known = switches(files[max(files)])
        return history.Server("west", "7", False, max(files), number * SIZE, known)

    return server


@pytest.mark.parametrize(
    ("own", "number", "source", "why"),
    [
        (FIRST, 9, FIRST, None),
        (FIRST, 7, FAILOVER, None),
        (FAILOVER, 20, FAILOVER, None),
        (FIRST, 7, SWITCHED_BACK, None),
        (FIRST, 7, RESTORE, None),
        (RESTORE, 9, RESTORE, None),
        (FIRST, 9, UNDONE, None),
        (FIRST, 8, RESTORE, "the source was restored"),
        (FIRST, 7, TWICE, "the source was restored"),
        (RESTORE, 9, TWICE, "the source was restored"),
        (RESTORE, 9, UNDONE, "the source has another history"),
        (FIRST, 8, FAILOVER, "the source has another history"),
        (FAILOVER, 8, RESTORE, "the source was restored"),  # two timelines with one number
    ],
)
def test_the_archive_and_a_connection_agree(history, newest, standby, own, number, source, why):
    server = standby(source, 30)._replace(writes=True)
    assert history.why_diverged(standby(own, number), server) == why
    assert history.why_diverged_from_archive(standby(own, number), newest(source)) == why


def test_an_archive_that_lags_is_no_other_history(history, newest, standby):
    assert not history.why_diverged_from_archive(standby(SWITCHED_BACK, 10), newest(FIRST))
    why = history.why_diverged_from_archive(standby(SWITCHED_BACK, 10), newest(FIRST, "8"))
    assert "another database" in why


def test_the_present_database_is_the_one_that_archived_last(program):
    def stanza(name, last):
        return {"name": name, "repo": [], "archive": [{"id": "15-1", "max": last}]}

    def listing(time):
        return {".": {"type": "path"}, "a": {"type": "file", "size": 2, "time": time}}

    name = Segment(2, 256).name
    answers = {
        "--output=json": [stanza("7", name), stanza("8", name), stanza("9", None)],
        "archive/7/15-1/0000000200000001": listing(200),
        "archive/8/15-1/0000000200000001": listing(100),
    }
    repository = importlib.import_module("backrest.repository").Repository({"kind": "folder"})
    repository.run = lambda *words: json.dumps(answers[words[-1]]).encode()
    assert repository.last_writes() == {"7": 200, "8": 100}
    assert importlib.import_module("standby.history").present_system({"7": 200, "8": 100}) == "7"


def segments(**last):
    """Return an archive. `t2=(7, 9)` stands for the segments 7 to 9 of timeline 2."""
    return [Segment(int(t[1:]), n) for t, (low, high) in last.items() for n in range(low, high + 1)]


def test_a_copy_begins_with_the_newest_backup_on_the_present_history(history, newest):
    archived = segments(t1=(3, 9), t2=(7, 7), t3=(8, 9), t4=(5, 5), t5=(6, 7))
    backups = [backup(f"{t}-{n}", at=(t, n)) for t, n in ((1, 4), (1, 5), (1, 6), (1, 9), (3, 9))]

    def chosen(source, among):
        return history.backup_to_copy(newest(source), among, archived)["label"]

    assert chosen(FIRST, backups[:4]) == "1-9"
    assert chosen(RESTORE, backups[:4]) == "1-6"
    assert chosen(RESTORE, backups) == "3-9"
    assert chosen(TWICE, backups) == "1-5"  # it was restored to the end of this backup
    assert chosen(TWICE, [backups[0], {**backups[1], "error": True}]) == "1-4"


@pytest.mark.parametrize(
    ("backups", "archived", "why"),
    [
        ([], segments(t1=(5, 9)), "no sound backup"),
        ([backup("damaged", error=True)], segments(t1=(5, 9)), "no sound backup"),
        ([backup("abandoned", at=(1, 9))], segments(t1=(5, 9), t2=(7, 7)), "no backup"),
        ([backup("before the fork")], segments(t1=(5, 9)), "no backup"),
        ([backup("before a gap")], segments(t1=(5, 9), t2=(7, 7), t3=(9, 9)), "no backup"),
        ([backup("without its WAL", at=(3, 9))], segments(t3=(8, 8)), "no backup"),
    ],
)
def test_without_such_a_backup_the_source_must_make_one(history, newest, backups, archived, why):
    with pytest.raises(Refused, match=f"{why}.*At the source, type `holdfast backup now nightly"):
        history.backup_to_copy(newest(RESTORE), backups, archived)


@pytest.fixture
def fetch(program, monkeypatch, tmp_path):
    """Ask an archive with these history files for a file, as a standby in tmp_path. Return the
    content, "missing", or "as usual"."""
    archive = importlib.import_module("standby.archive")
    monkeypatch.setattr(archive, "DATA", tmp_path)
    (tmp_path / "pg_wal").mkdir()

    def ask(source, name):
        files = {f"{timeline:08X}.history": text.encode() for timeline, text in source.items()}
        repository = Mock(files=lambda *_: [*files], read=lambda _, name: files.get(name))
        code = archive.fetch(repository, "7", name, tmp_path / "fetched")
        if code == 0:
            return (tmp_path / "fetched").read_text()
        return {1: "missing", None: "as usual"}[code]

    return ask


def receive(database, timeline, number):
    beginning = segment(RECORDS, number)[:8192]
    for name in (number, number + 5):  # the second file is a recycled one
        (database / "pg_wal" / Segment(timeline, name).name).write_bytes(beginning)


def test_a_standby_before_the_fork_is_led_to_the_present_timeline(fetch, tmp_path):
    receive(tmp_path, 1, 3)
    assert fetch(TWICE, Segment(1, 4).name) == "as usual"
    assert fetch(TWICE, Segment(1, 5).name) == "missing"
    assert fetch(TWICE, Segment(4, 5).name) == "as usual"
    answers = [fetch(TWICE, f"{timeline:08X}.history") for timeline in range(2, 7)]
    assert answers == [*[wal.RESERVED.decode()] * 2, TWICE[4], TWICE[5], "missing"]


def test_a_backup_that_ends_at_the_fork_is_led_there_too(fetch, tmp_path):
    label = f"START WAL LOCATION: 0/7000028 (file {Segment(1, 7).name})\n"
    (tmp_path / "backup_label").write_text(label)
    assert fetch(RESTORE, "00000003.history") == RESTORE[3]
    assert fetch(RESTORE, Segment(1, 7).name) == "missing"


@pytest.mark.parametrize("source", [RESTORE, FAILOVER])
def test_a_standby_beyond_the_fork_keeps_its_history(fetch, tmp_path, source):
    receive(tmp_path, 1, 8)
    assert fetch(source, "00000002.history") == "missing"
    assert fetch(source, Segment(1, 9).name) == "as usual"


def test_a_standby_that_has_streamed_up_to_a_failover_is_not_held_back(fetch, tmp_path):
    receive(tmp_path, 1, 7)
    assert fetch(FAILOVER, "00000002.history") == "as usual"


def test_a_standby_bound_for_an_abandoned_timeline_does_not_stall_unseen(fetch, tmp_path):
    receive(tmp_path, 1, 3)
    (tmp_path / "pg_wal/00000003.history").write_text(RESTORE[3])
    assert fetch(TWICE, Segment(1, 5).name) == "as usual"


@pytest.fixture
def timelines(program):
    return importlib.import_module("standby.timelines")


@pytest.fixture
def recovered(timelines, monkeypatch, tmp_path):
    """Give the standby in tmp_path a minimum recovery point on timeline 1, and history files."""

    def prepare(position, histories):
        control = (
            f"Minimum recovery ending location:     {lsn(position)}\n"
            "Min recovery ending loc's timeline:   1\n"
        )
        monkeypatch.setattr(timelines.patroni_settings, "control_data", lambda _: control)
        for folder in ("global", "pg_wal"):
            (tmp_path / folder).mkdir(exist_ok=True)
        (tmp_path / "global/pg_control").write_bytes(bytes(8))
        for timeline, text in histories.items():
            (tmp_path / f"pg_wal/{timeline:08X}.history").write_text(text)

    return prepare


@pytest.mark.parametrize(("source", "kept"), [(TWICE, 1), (UNDONE, 5)])
def test_a_start_drops_history_files_that_the_data_cannot_follow(
    timelines, recovered, tmp_path, source, kept
):
    recovered(9 * SIZE, source)
    timelines.drop_foreign_histories(tmp_path)
    assert wal.own_history(tmp_path)[0] == kept


@pytest.mark.parametrize(("past_fork", "answer"), [(0, "as usual"), (8, "missing")])
def test_a_dropped_history_file_is_not_fetched_again(
    timelines, fetch, recovered, tmp_path, past_fork, answer
):
    receive(tmp_path, 1, 7)
    recovered(7 * SIZE + 400 + past_fork, FAILOVER)
    timelines.drop_foreign_histories(tmp_path)
    assert (tmp_path / "pg_wal/00000002.history").exists() == (answer == "as usual")
    (tmp_path / "pg_wal/00000002.history").unlink(missing_ok=True)
    assert fetch(FAILOVER, "00000002.history") == answer


def test_a_timeline_that_the_data_has_passed_is_skipped(fetch, recovered, tmp_path):
    source = {2: line(1, 5), 3: line(1, 7)}
    receive(tmp_path, 1, 7)
    recovered(7 * SIZE + 8, {})
    assert fetch(source, "00000002.history") == wal.RESERVED.decode()
    assert fetch(source, "00000003.history") == "as usual"
    assert fetch({**source, 3: line(1, 7, RESTORED)}, "00000002.history") == "missing"


@pytest.mark.parametrize(
    ("dropped", "archived", "is_standby_site", "reserved"),
    [
        (FAILOVER, [2], True, [2]),
        (FAILOVER, [2], False, [2]),  # it has restarted since the promotion was ordered
        ({}, [3], True, [2, 3]),  # another member has archived it
        (TWICE, None, True, [2, 3, 4, 5]),  # the archive fails
        (FAILOVER, [], True, []),  # the archive gets no gap
        ({}, [2], False, []),  # a failover of a writing site
    ],
)
def test_a_promotion_skips_the_timelines_that_the_site_has_archived(
    timelines, recovered, monkeypatch, tmp_path, dropped, archived, is_standby_site, reserved
):
    recovered(9 * SIZE, dropped)
    for _ in range(2):  # the second start finds no file
        timelines.drop_foreign_histories(tmp_path)
        wal.drop_reservations(tmp_path)
    command = timelines.source.RESTORE if is_standby_site else "another"
    (tmp_path / "postgresql.conf").write_text(f"restore_command = '{command}'\n")
    monkeypatch.setenv("FRAMEWORK_NAME", "west")
    monkeypatch.setattr(timelines.archives, "ENABLED", True)
    monkeypatch.setattr(wal, "ARCHIVE", str(tmp_path))
    if archived is not None:
        (tmp_path / "west-0").mkdir()
        for name in (Segment(1, 8).name, *(f"{each:08X}.history" for each in archived)):
            (tmp_path / f"west-0/{name}.gz").write_text("packed")
    timelines.reserve_used_timelines(tmp_path)
    found = {int(file.stem, 16): file.read_bytes() for file in tmp_path.glob("pg_wal/*.history")}
    assert found == dict.fromkeys(reserved, wal.RESERVED)


def test_the_pre_promote_script_of_the_operator_still_runs(timelines, monkeypatch, tmp_path):
    setup = importlib.import_module("standby.setup")
    put, execute = Mock(), Mock()
    monkeypatch.setenv("FRAMEWORK_NAME", "west")
    monkeypatch.setattr(setup, "put", put)
    monkeypatch.setattr(timelines, "DATA", tmp_path)
    monkeypatch.setattr(timelines.os, "execvp", execute)
    setup.write_local({"postgresql": {"pre_promote": "fence 'the other'"}})
    words = shlex.split(json.loads(put.call_args.args[1])["postgresql"]["pre_promote"])
    timelines.main(*words[words.index("standby.timelines") + 1 :])
    execute.assert_called_once_with("fence", ("fence", "the other"))


@pytest.mark.parametrize(
    ("annotation", "typed", "refusal", "warns"),
    [
        ('"personal"', None, "nothing was deleted.*the source has DATA_CLASS=personal", False),
        ('"public"', None, None, False),
        ('""', None, None, False),
        (None, "\n", "nothing was deleted", True),
        (None, "y\n", None, True),
        (None, None, None, True),  # a script
    ],
)
def test_the_class_of_a_backup_is_checked_before_the_deletion(
    program, monkeypatch, capsys, annotation, typed, refusal, warns
):
    monkeypatch.setenv("FRAMEWORK_NAME", "west")
    monkeypatch.setenv("DATA_CLASS", "public")
    monkeypatch.setenv("POSTGRES_BIN", "bin")
    monkeypatch.setenv("ZOOKEEPER", "127.0.0.1:1")
    switch = importlib.import_module("standby.switch")
    setup, order = switch.setup, Mock()
    chosen = {**backup("full"), "annotation": {setup.CLASS_ANNOTATION: annotation}}
    if annotation is None:
        del chosen["annotation"]
    monkeypatch.setattr(switch, "store", Mock(object=lambda _: {}, members=list))
    monkeypatch.setattr(switch.instance, "peers", list)
    monkeypatch.setattr(switch.source, "ARCHIVE", Mock(major_of=lambda _: 15))
    monkeypatch.setattr(setup.programs, "major_of", lambda _: 15)
    monkeypatch.setattr(setup.archive, "backup_to_copy", lambda _: ("7", chosen))
    monkeypatch.setattr(setup, "change", order)
    monkeypatch.setattr("sys.stdin", Mock(isatty=lambda: bool(typed), readline=lambda: typed))
    with pytest.raises(Refused, match=refusal) if refusal else nullcontext():
        switch.follow()
    assert order.called == (refusal is None)
    assert ("does not show its DATA_CLASS" in capsys.readouterr().out) == warns


def test_what_a_site_reports_of_the_archive(newest, standby):
    report = importlib.import_module("standby.report")

    def alerts(settings, other, archived, error=""):
        sight = report.Sight("n" * 40, settings, standby(FIRST, 9), other, "", 0, archived, error)
        found = {each.key: each.text for each in report.alerts(sight)}
        assert all(len(text) <= 300 for text in found.values())
        return found

    restored = alerts(STANDBY, None, newest(RESTORE))
    assert "CANNOT FOLLOW" in restored["role"]
    assert "follow --discard" in restored["diverged"]
    assert "another database" in alerts(STANDBY, None, newest(FIRST, "8"))["diverged"]
    assert "no answer" in alerts(STANDBY, None, None, "no answer" * 50)["archive unread"]
    writer = standby(FIRST, 9)._replace(writes=True)
    for settings, other in ((STANDBY, writer), (STOPPED, None), (WRITER, None)):
        assert "diverged" not in alerts(settings, other, newest(RESTORE))


def test_the_leader_keeps_a_history_while_the_archive_fails(newest, standby, monkeypatch):
    keeper = importlib.import_module("standby.keeper")
    read = Mock(side_effect=[newest(RESTORE), wal.Unreachable("no answer"), newest(UNDONE)])
    monkeypatch.setattr(keeper.archive, "present_history", read)
    monkeypatch.setattr(keeper.source, "ARCHIVE", Mock())
    monkeypatch.setattr(keeper, "ARCHIVE_SECONDS", -1)
    watch, sight = keeper.ArchiveWatch(), keeper.Sight("", STANDBY, standby(FIRST, 9), None, "", 0)
    seen = []
    for _ in range(4):
        added = watch.added_to(sight)
        seen.append((bool(added.divergence), added.archive_error))
        watch._reading.exception(timeout=60)
    assert seen == [(False, ""), (True, ""), (True, "no answer"), (False, "")]
    assert watch.added_to(sight._replace(settings=WRITER)).archived is None
