"""Says what has gone wrong in the last tries of backups, and what else an operator should know."""

from collections.abc import Iterator

from holdfast.agent.backup.rules.caveats import Caveat
from holdfast.core.backups import limits
from holdfast.core.backups.run_book import RunBook
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.volumes import departures
from holdfast.core.plans.backup_runs import result_words
from holdfast.core.records.backups import BackupOf, Finding, FindingKind
from holdfast.core.records.causes import STARTS_EMPTY
from holdfast.core.records.restores import RestoreResult
from holdfast.core.records.runs import InstanceResults, Result
from holdfast.service.instance_names import type_and_index


def failures(book: RunBook, now: float) -> Iterator[Finding]:
    """Yield the instances whose last try has failed, or that are stopped for long.

    A test restore that speaks against its backup is told by `backup_faults` instead.
    """
    everyone = book.recorded()
    good = (known.good.run for known in everyone if known.good is not None)
    for_all = max(good, default=0) if book.backup.member else 0
    for known in everyone:
        if (
            known.running is None
            and not known.killed_at_mb
            and not (known.last and known.last.trouble)
        ):
            continue
        of = BackupOf(book.plan, known.instance)
        if known.running is not None and (text := _long_stop(book, known, known.running, now)):
            yield Finding(FindingKind.LONG_STOP, of, known.running.began, text)
        elif text := _failure(book, known, for_all, now):
            yield Finding(FindingKind.FAILED, of, _failing_since(known), text)


def _failing_since(known: InstanceResults) -> float:
    """Return when the first of the failed runs ended that follow the last good one."""
    good = known.good.run if known.good is not None else -1
    ended = (each for each in (*known.results, known.last) if each and each.trouble and each.ended)
    return min((each.ended for each in ended if each.run > good), default=0.0) or (
        known.last.ended if known.last else 0.0
    )


def _long_stop(book: RunBook, known: InstanceResults, running: Result, now: float) -> str:
    stopped = now - running.began if book.stops and running.began else 0.0
    if stopped < limits.long_stop(known):
        return ""
    return (
        f"{known.instance} has been stopped for {book.plan} for {duration(stopped)}, and starts"
        f" again within {duration(max(0.0, running.deadline - now))}. To start it now, type"
        f" `holdfast plan stop {book.plan}`"
    )


def _failure(book: RunBook, known: InstanceResults, for_all: int, now: float) -> str:
    name, last = known.instance, known.last
    if last is not None and book.lacks_memory(name):
        order = "verify" if book.verifies else f"now {book.backup.name}"
        return (
            f"{book.plan} of {name} ran out of memory. It is not tried again until you change"
            f" `backups.{book.backup.name}.memory` or type `holdfast backup {order}`: {last.words}"
        )
    if last is None or last.code.is_good or not last.trouble or last.run <= for_all:
        return ""
    ago = f"{duration(max(0.0, now - last.ended))} ago"
    if not book.verifies:
        return f"{book.plan} of {name} failed {ago}: {last.words}"
    if last.trouble in limits.OF_THE_BACKUP:
        return ""
    return f"{book.plan} of {name} could not test the backup {ago}: {last.words}"


def remarks(book: RunBook, now: float) -> Iterator[Finding]:
    """Yield what is no failure, but may surprise."""
    if book.log.suspended and book.is_scheduled:
        text = (
            f"the schedule of {book.plan} is suspended by `holdfast plan {book.log.suspended}`. To"
            f" resume it, type `holdfast plan resume {book.plan}`"
        )
        yield Finding(FindingKind.SUSPENDED, BackupOf(book.plan, book.pod.type), now, text)
    if not book.verifies and not book.backup.member and book.pod.min_serving_copies is None:
        yield from _not_restored(book, now)
    yield from _warnings(book, now)


def _warnings(book: RunBook, now: float) -> Iterator[Finding]:
    """Yield the caveats of the last success of each instance, or of the one that was for all."""
    good = [(each.instance, each.good) for each in book.recorded() if each.good is not None]
    if book.backup.member:
        good = sorted(good, key=lambda each: each[1].ended)[-1:]
    for name, result in good:
        if result.caveats:
            ago = duration(max(0.0, now - result.ended))
            text = (
                f"{book.plan} of {name}, {ago} ago: {result_words(result)}. See `holdfast logs"
                f" {name} {book.task}`"
            )
            yield Finding(FindingKind.CAVEAT, BackupOf(book.plan, name), result.ended, text)
    made = {"" if book.backup.member else name: result.ended for name, result in good}
    for name in sorted(book.ledger.observed.restores.results, key=type_and_index):
        last = book.ledger.observed.restores.results[name]
        is_backed_up = made.get("" if book.backup.member else name, 0.0) > last.at
        if last.task == book.plan and last.caveats and not is_backed_up:
            yield _restore_warning(book, name, last)


def _restore_warning(book: RunBook, name: str, result: RestoreResult) -> Finding:
    """Return the finding on a restore with caveats. Its log does not help with a host name."""
    text, command = result.text, f"holdfast logs {name} {book.task}"
    if result.caveats == Caveat.OTHER_HOSTNAME:
        command = "holdfast update start svc.yml"
        text += (
            f". If the server lacks its data, set that name in svc.yml and type `{command}`. If it"
            f" has its data, `holdfast backup now {book.backup.name}` ends this warning"
        )
    return Finding(FindingKind.CAVEAT, BackupOf(book.plan, name), result.at, text, command)


def _not_restored(book: RunBook, now: float) -> Iterator[Finding]:
    """Yield the instances that began empty after a replacement, while their former volume is kept.

    Their new backups succeed, and say nothing of the data that they had.
    """
    ledger = book.ledger
    record = ledger.backups.get(book.task)
    last = {left.pod: left for left in sorted(departures(ledger, now), key=lambda left: left.at)}
    for name, left in last.items():
        wanted = record is not None and name in record.made and ledger.rank(name) is not None
        if left.code in STARTS_EMPTY and left.volume and wanted:
            text = (
                f"{name} was replaced with empty volumes {duration(max(0.0, now - left.at))} ago,"
                " and was not restored: only its backups from before have its former data."
                " `holdfast backup list` shows them. If that data is not needed, destroy or forget"
                f" volume {left.volume}"
            )
            yield Finding(FindingKind.NOT_RESTORED, BackupOf(book.plan, name), left.at, text)
