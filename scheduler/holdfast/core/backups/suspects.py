"""Finds the members whose own data may be damaged, so that the others back up first."""

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.core.backups.run_book import RunBook
from holdfast.core.records.runs import InstanceResults, Result, ResultCode
from holdfast.service.model import trial_plan


def suspects(book: RunBook) -> set[str]:
    """Return the members whose last backup has failed its last test restore.

    Only a failure of `restore` or `verify` counts. Damage in the repository is not the member's.
    """
    if book.verifies or not book.backup.member:
        return set()
    plan, names = trial_plan(book.backup.name), book.names()
    made = [
        (name, result)
        for name in names
        for result in _kept(book.known(name))
        if result.code is ResultCode.MADE
    ]
    trials = filter(None, (book.ledger.results.get((plan, name)) for name in names))
    found: set[str] = set()
    for trial in sorted((each for known in trials for each in _kept(known)), key=_began):
        tested = [(name, backup) for name, backup in made if _could_test(trial, backup)]
        if not tested:
            continue
        name, backup = max(tested, key=lambda each: each[1].began)
        if backup != book.known(name).good:
            continue
        if trial.code is ResultCode.VERIFIED:
            found.discard(name)
        elif trial.trouble == Trouble.COMMAND_FAILED:
            found.add(name)
    return found


def _kept(known: InstanceResults) -> list[Result]:
    return [each for each in (*known.results, known.last, known.good) if each is not None]


def _began(result: Result) -> float:
    return result.began


def _could_test(trial: Result, backup: Result) -> bool:
    """A test restore without an id takes the newest backup that is complete when it begins."""
    if trial.backup_id:
        return trial.backup_id == backup.backup_id
    return backup.ended <= trial.began
