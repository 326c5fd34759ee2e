"""Reports the failed tries and the warnings of one backup plan or test restore plan.

A *finding* is a message that operators see in the service's status. `BackupSchedule` collects the
findings for each plan. The plan's `RunBook` gives access to its settings and its stored results.

Of an instance's results, `last` is the last try that ended, and `good` the last that succeeded. In
a result, `trouble` is the failure code (0 for none) and `words` is the message. `caveats` are the
warnings of a success. With `member` in svc.yml, one instance backs up for all.
"""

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
    """Yield a finding for each instance whose last try has failed, or that is stopped for long.

    A test restore that shows a bad backup is reported by `unreliable.py` instead.
    """
    all_results = book.recorded()
    # With `member`, the success of any instance makes up for all failures until that run.
    covered_until_run = 0
    if book.backup.member:
        good_runs = (results.good.run for results in all_results if results.good is not None)
        covered_until_run = max(good_runs, default=0)
    for results in all_results:
        running_try = results.running
        has_failed = results.killed_at_mb or (results.last and results.last.trouble)
        if running_try is None and not has_failed:
            continue
        subject = BackupOf(book.plan, results.instance)
        if running_try is not None:
            text = _long_stop_message(book, results, running_try, now)
            if text:
                yield Finding(FindingKind.LONG_STOP, subject, running_try.began, text)
                continue
        if text := _failure_message(book, results, covered_until_run, now):
            yield Finding(FindingKind.FAILED, subject, _failing_since(results), text)


def _failing_since(results: InstanceResults) -> float:
    """Return when the first failed run after the instance's last success ended."""
    last_good_run = results.good.run if results.good is not None else -1
    failure_times = []
    for result in (*results.results, results.last):
        if result and result.trouble and result.ended and result.run > last_good_run:
            failure_times.append(result.ended)
    if failure_times:
        return min(failure_times)
    return results.last.ended if results.last else 0.0


def _long_stop_message(
    book: RunBook, results: InstanceResults, running_try: Result, now: float
) -> str | None:
    """Return a warning if the server has been stopped for its backup unusually long."""
    stopped_seconds = now - running_try.began if book.stops and running_try.began else 0.0
    if stopped_seconds < limits.long_stop(results):
        return None
    remaining_seconds = max(0.0, running_try.deadline - now)
    return (
        f"{results.instance} has been stopped for {book.plan} for {duration(stopped_seconds)}, and"
        f" starts again within {duration(remaining_seconds)}. To start it now, type"
        f" `holdfast plan stop {book.plan}`"
    )


def _failure_message(
    book: RunBook, results: InstanceResults, covered_until_run: int, now: float
) -> str | None:
    """Return how the instance's last try has failed, or None if there is nothing to report."""
    name = results.instance
    last_try = results.last
    if last_try is None:
        return None
    if book.lacks_memory(name):
        verb = "verify" if book.verifies else f"now {book.backup.name}"
        return (
            f"{book.plan} of {name} ran out of memory. It is not tried again until you change"
            f" `backups.{book.backup.name}.memory` or type `holdfast backup {verb}`:"
            f" {last_try.words}"
        )
    if last_try.code.is_good or not last_try.trouble or last_try.run <= covered_until_run:
        return None
    ago = f"{duration(max(0.0, now - last_try.ended))} ago"
    if not book.verifies:
        return f"{book.plan} of {name} failed {ago}: {last_try.words}"
    if last_try.trouble in limits.OF_THE_BACKUP:
        return None
    return f"{book.plan} of {name} could not test the backup {ago}: {last_try.words}"


def remarks(book: RunBook, now: float) -> Iterator[Finding]:
    """Yield the findings that are no failures, but may surprise an operator."""
    if book.log.suspended and book.is_scheduled:
        text = (
            f"the schedule of {book.plan} is suspended by `holdfast plan {book.log.suspended}`. To"
            f" resume it, type `holdfast plan resume {book.plan}`"
        )
        yield Finding(FindingKind.SUSPENDED, BackupOf(book.plan, book.pod.type), now, text)
    each_has_own_data = not book.backup.member and book.pod.min_serving_copies is None
    if not book.verifies and each_has_own_data:
        yield from _replaced_without_restore(book, now)
    successes = _last_successes(book)
    yield from _caveats_of_successes(book, successes, now)
    yield from _caveats_of_restores(book, successes)


def _last_successes(book: RunBook) -> dict[str, Result]:
    """Return the last success of each instance, by name. With `member`, return only the latest."""
    successes = [
        (results.instance, results.good) for results in book.recorded() if results.good is not None
    ]
    if book.backup.member:
        successes = sorted(successes, key=lambda item: item[1].ended)[-1:]
    return dict(successes)


def _caveats_of_successes(
    book: RunBook, successes: dict[str, Result], now: float
) -> Iterator[Finding]:
    for name, result in successes.items():
        if result.caveats:
            ago = duration(max(0.0, now - result.ended))
            text = (
                f"{book.plan} of {name}, {ago} ago: {result_words(result)}. See `holdfast logs"
                f" {name} {book.task}`"
            )
            yield Finding(FindingKind.CAVEAT, BackupOf(book.plan, name), result.ended, text)


def _caveats_of_restores(book: RunBook, successes: dict[str, Result]) -> Iterator[Finding]:
    """Yield the caveats of each instance's last restore, until its data is backed up again."""
    restores = book.ledger.observed.restores.results
    for name in sorted(restores, key=type_and_index):
        restore = restores[name]
        if restore.task != book.plan or not restore.caveats:
            continue
        last_backup = (
            next(iter(successes.values()), None) if book.backup.member else successes.get(name)
        )
        backed_up_at = last_backup.ended if last_backup is not None else 0.0
        if backed_up_at <= restore.at:
            yield _restore_finding(book, name, restore)


def _restore_finding(book: RunBook, name: str, restore: RestoreResult) -> Finding:
    """Return the finding on a restore with caveats, with the command that helps."""
    text = restore.text
    command = f"holdfast logs {name} {book.task}"
    if restore.caveats == Caveat.OTHER_HOSTNAME:  # the task's log does not help with that
        command = "holdfast update start svc.yml"
        text += (
            f". If the server lacks its data, set that name in svc.yml and type `{command}`. If it"
            f" has its data, `holdfast backup now {book.backup.name}` ends this warning"
        )
    return Finding(FindingKind.CAVEAT, BackupOf(book.plan, name), restore.at, text, command)


def _replaced_without_restore(book: RunBook, now: float) -> Iterator[Finding]:
    """Yield the instances that were replaced with empty volumes, while their old volume is kept.

    Their new backups succeed, which hides that these backups lack the previous data.
    """
    ledger = book.ledger
    record = ledger.backups.get(book.task)
    # A departure says that an instance has left its volumes. Keep the latest of each instance.
    oldest_first = sorted(departures(ledger, now), key=lambda departure: departure.at)
    last_departures = {departure.pod: departure for departure in oldest_first}
    for name, departure in last_departures.items():
        if record is None or name not in record.made or ledger.rank(name) is None:
            continue  # the instance never had a backup, or svc.yml no longer has the instance
        if departure.code in STARTS_EMPTY and departure.volume:
            ago = duration(max(0.0, now - departure.at))
            text = (
                f"{name} was replaced with empty volumes {ago} ago,"
                " and was not restored: only its backups from before have its former data."
                " `holdfast backup list` shows them. If that data is not needed, destroy or forget"
                f" volume {departure.volume}"
            )
            yield Finding(FindingKind.NOT_RESTORED, BackupOf(book.plan, name), departure.at, text)
