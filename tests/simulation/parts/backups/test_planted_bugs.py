"""The judges of backups can find something: each bug planted here is seen.

It is looked for from the seed on where it was seen first. When a change moves that, `pytest -rP`
prints where it is seen now. `test_seeds.py` runs the same seeds without the bugs.
"""

import math
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.core.backups import choice, limits, run_orders, tries
from holdfast.core.backups.checks import Answer, BackupChecks, Verdict
from holdfast.core.backups.restore_order import RestoreOrders
from holdfast.core.backups.run_book import RunBook
from holdfast.core.repository import backing_up, damage, method, restoring, retention, upkeep
from holdfast.core.repository.trouble import Failed
from tests.simulation.run import run

MOST_SEEDS = 1000


def takes_a_failed_command_for_the_end(patch):
    def blocks(given):
        with suppress(Failed):
            yield from given

    patch.setattr(backing_up, "_not_empty", blocks)


def rests_on_lost_blocks(patch):
    patch.setattr(damage, "make_safe", lambda *_, **__: True)


def marks_no_damaged_backup(patch):
    patch.setattr(damage, "mark", lambda repository, installation: [])


def trusts_the_end_of_a_read(patch):
    def read(instance, repository, backup, meter):
        yield from meter.through(repository.read(backup.id, restoring.file_in(backup.folder)))

    patch.setattr(restoring, "_proven", read)


def restores_into_fewer_shards(patch):
    patch.setattr(choice, "_other_count", lambda *_, **__: [])


def restores_by_the_method_of_today(patch):
    patch.setattr(method, "command_for", lambda backup, work, beginning: work.commands.restore)


def keeps_by_age_alone(patch):
    patch.setattr(retention, "_covers", lambda later, earlier: True)


def removes_for_other_installations(patch):
    right = retention.to_remove

    def to_remove(backups, keep, installation, *more):
        own = [each._replace(tags=(*each.tags, installation)) for each in backups]
        return right(own, keep, installation, *more)

    patch.setattr(retention, "to_remove", to_remove)


def trusts_forget(patch):
    def forget(repository, backups):
        repository.forget([each.id for each in backups])
        repository.forget([id_ for each in backups for id_ in each.attached])

    patch.setattr(upkeep, "forget", forget)


def leaves_the_deadline_to_the_task(patch):
    patch.setattr(tries, "_time_out", lambda *_: None)


def stops_without_a_check(patch):
    patch.setattr(BackupChecks, "answer", lambda *_, **__: Answer(Verdict.YES))


def restores_without_a_check(patch):
    patch.setattr(RestoreOrders, "_check", lambda *_: [])


def joins_the_run_that_is_under_way(patch):
    right = run_orders.start_run

    def start_run(book, *arguments):
        latest = book.log.latest
        return latest if latest is not None and not latest.ended else right(book, *arguments)

    patch.setattr(run_orders, "start_run", start_run)


def takes_any_success_for_a_backup(patch):
    right = tries.backup_end
    patch.setattr(tries, "backup_end", lambda task: right(task)._replace(made=True))


def waits_for_an_instance_that_hangs(patch):
    patch.setattr(limits, "timeout", lambda backup, stops: 60.0 if stops else 86_400.0)
    patch.setattr(limits, "turn_passes", lambda *_: math.inf)


def tries_again_what_killed_the_server(patch):
    patch.setattr(RunBook, "lacks_memory", lambda self, name: False)


def schedules_after_a_stop(patch):
    def suspend(book, how):
        book.ledger.put_orders(replace(book.orders, interrupted=True))

    patch.setattr(run_orders, "_suspend", suspend)


PLANTED = [
    (takes_a_failed_command_for_the_end, "COMPLETE", 18),
    (rests_on_lost_blocks, "COMPLETE", 11),
    (marks_no_damaged_backup, "COMPLETE", 117),
    (trusts_the_end_of_a_read, "RESTORED", 7),
    (restores_into_fewer_shards, "RESTORED", 82),
    (restores_by_the_method_of_today, "RESTORED", 15),
    (keeps_by_age_alone, "KEEP", 4),
    (removes_for_other_installations, "KEEP", 867),
    (trusts_forget, "KEEP", 273),
    (leaves_the_deadline_to_the_task, "DOWN", 28),
    (stops_without_a_check, "CHECKED", 0),
    (restores_without_a_check, "CHECKED", 3),
    (joins_the_run_that_is_under_way, "RUN", 0),
    (takes_any_success_for_a_backup, "RUN", 7),
    (waits_for_an_instance_that_hangs, "RUN", 10),
    (tries_again_what_killed_the_server, "RUN", 166),
    (schedules_after_a_stop, "RUN", 42),
]
"""Each with the rule that it breaks, and the first seed that shows that."""


@pytest.mark.parametrize(("plant", "rule", "first"), PLANTED)
def test_a_planted_bug_is_seen(plant, rule, first, monkeypatch):
    plant(monkeypatch)
    for seed in range(first, first + MOST_SEEDS):
        violations = run(seed, service="backups").violations
        assert "EXCEPTION: TypeError" not in str(violations), "the bug no longer fits the code"
        if any(text.startswith(f"{rule}:") for text in violations):
            print(f"{plant.__name__} is seen at seed {seed}: {violations[0]}")
            return
    pytest.fail(f"{MOST_SEEDS} seeds passed with the bug {plant.__name__}")


def test_the_page_tells_where_each_is_seen():
    page = (Path(__file__).parents[2] / "faults-and-invariants.md").read_text()
    _, _, table = page.partition("| bug of backups | seed | rule |\n| --- | --- | --- |\n")
    rows = (line.strip("| ").split(" | ") for line in table.partition("\n\n")[0].splitlines())
    assert [(name.partition(":")[0], seed, rule) for name, seed, rule in rows] == [
        (f"`{plant.__name__}`", str(seed), rule) for plant, rule, seed in PLANTED
    ]
