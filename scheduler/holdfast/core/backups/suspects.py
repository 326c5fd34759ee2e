"""Finds the instances whose data may be damaged, so that other instances make the next backup.

With `member` in svc.yml, all instances have the same data, and one instance backs up for all. If
its backup then fails a test restore, that instance's own copy may be damaged. Its next backup would
be just as bad. So the runner asks such a *suspect* last.
"""

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core.backups.run_book import RunBook
from holdfast.core.records.backup_runs import BackupResult, InstanceResults, ResultCode
from holdfast.service.model import trial_plan


def suspects(book: RunBook) -> set[str]:
    """Return the instances whose last backup has failed its last test restore.

    Only a failure of the commands `restore` or `verify` counts. Damage in the repository says
    nothing about the instance. `book` has the records of the backup's plan.
    """
    if book.is_test_restore or not book.backup.member:
        return set()
    backups = _made_backups(book)
    suspected: set[str] = set()
    # Go through the tests in their order, so that the last test of a backup decides.
    for test in _test_restores_oldest_first(book):
        candidates = [(name, backup) for name, backup in backups if _could_test(test, backup)]
        if not candidates:
            continue
        # The test has read the newest of the backups that it could have read.
        maker, tested_backup = max(candidates, key=lambda candidate: candidate[1].began)
        if tested_backup != book.results_of(maker).good:
            continue  # the instance has made another backup since
        if test.code is ResultCode.VERIFIED:
            suspected.discard(maker)
        elif test.failure_code == FailureCode.COMMAND_FAILED:
            suspected.add(maker)
    return suspected


def _made_backups(book: RunBook) -> list[tuple[str, BackupResult]]:
    """Return the instance and the result of each recorded try that has made a backup."""
    backups = []
    for name in book.instance_names():
        for result in _stored_results(book.results_of(name)):
            if result.code is ResultCode.MADE:
                backups.append((name, result))
    return backups


def _test_restores_oldest_first(book: RunBook) -> list[BackupResult]:
    """Return the recorded results of the test restores of all instances."""
    test_plan = trial_plan(book.backup.name)
    tests: list[BackupResult] = []
    for name in book.instance_names():
        results = book.ledger.results.get((test_plan, name))
        if results is not None:
            tests += _stored_results(results)
    return sorted(tests, key=lambda test: test.began)


def _stored_results(results: InstanceResults) -> list[BackupResult]:
    """Return an instance's recent results, its last one and its last success. They may repeat."""
    candidates = (*results.results, results.last, results.good)
    return [result for result in candidates if result is not None]


def _could_test(test: BackupResult, backup: BackupResult) -> bool:
    """Return whether the test restore may have read the backup.

    A test restore without an id takes the newest backup that is complete when the test begins.
    """
    if test.backup_id:
        return test.backup_id == backup.backup_id
    return backup.ended <= test.began
