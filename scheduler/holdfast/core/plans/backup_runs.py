"""Shows a run of a backup, or of its test restores, as the steps of a plan."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from holdfast.agent.backup.rules.caveats import Caveat, caveats_in
from holdfast.core.records.plan import Status
from holdfast.core.records.runs import AllResults, Result, ResultCode, Run, RunLog
from holdfast.core.records.turns import RunId

_FOLLOWED = (ResultCode.BUSY, ResultCode.SUPERSEDED)
"""An instance with these results gets its turn in the next run."""

_WORDS = {
    ResultCode.VERIFIED: "its test restore has passed",
    ResultCode.LEFT: "it is left to another instance",
    ResultCode.FAILED: "it failed",
    ResultCode.TIMED_OUT: "it timed out",
    ResultCode.RETRYING: "it failed, and is tried again",
    ResultCode.DOWN: "it was skipped",
    ResultCode.BUSY: "it was skipped",
    ResultCode.FORCED: "it was skipped: the step was marked as complete",
    ResultCode.SUPERSEDED: "the next run began before its turn",
    ResultCode.CANCELLED: "it was cancelled",
}

CAVEAT_WORDS = {
    Caveat.OTHER: "something is amiss",
    Caveat.LINKS_LEAD_OUT: "links lead out of the volumes, and their data is NOT in the backup",
    Caveat.KEEP_FAILED: "`keep` cannot remove old backups, so the repository grows",
    Caveat.PRUNE_FAILED: "`prune` failed or did not run, so archived logs grow",
    Caveat.NO_ROOM_FREED: "removed backups still take their room in the repository",
    Caveat.OLDER_DAMAGED: "older backups are or may be damaged or gone, see `holdfast backup list`",
    Caveat.NOTES_DROPPED: "some of its notes are not in the manifest",
    Caveat.ATTRIBUTES_LOST: "files lack extended attributes or ACLs that they had",
    Caveat.LINE_FAILED: "a line of a command failed and the shell went on, so data may be MISSING",
    Caveat.MUCH_SMALLER: "it has far less data than an earlier one, so data may have been LOST",
    Caveat.SERVER_KILLED: "a task was killed or has ended, so files may be HALF WRITTEN",
    Caveat.LEFT_RUNNING: "processes of `restore` were killed, so data may be MISSING",
    Caveat.REPOSITORY_ON_AGENT: "the repository would be LOST together with the agent's data",
    Caveat.MAY_LACK_WRITES: "writes that were committed before it began may be MISSING",
    Caveat.INPUT_LEFT: "`restore` ended before it had read all, so data may be MISSING",
    Caveat.RESTORED_PARTLY: "data is or may be LEFT OUT",
    Caveat.RESTORED_NOTHING: "`restore` has brought NO data back",
    Caveat.OTHER_HOSTNAME: "the host name has changed, so a server such as RabbitMQ starts EMPTY",
}
"""They do not depend on the last line of the task, which may be cut or masked."""


def warning_words(bits: int, details: str) -> str:
    """Return the caveats of a success for people, each with its code."""
    each = (f"WARNING {caveat.code}: {CAVEAT_WORDS[caveat]}" for caveat in caveats_in(bits))
    return ". ".join(filter(None, (*each, details.removesuffix("."))))


def result_words(result: Result) -> str:
    """Return the result for people; "" while there is nothing to say."""
    lead = _WORDS.get(result.code, "")
    if result.code is ResultCode.MADE:
        lead = f"backup {result.backup_id}" if result.backup_id else "its backup was made"
    if result.code.is_good and result.caveats:
        return f"{lead}. {warning_words(result.caveats, result.words)}"
    has_reason = lead and result.words and not result.code.is_good
    has_reason = has_reason and result.code is not ResultCode.FORCED
    return f"{lead}: {result.words}" if has_reason else lead


class RunOutcome(NamedTuple):
    """The `results` by instance. It is `over` when nothing more can come of it, and `successful`
    if then every instance has succeeded, or one for all."""

    results: Mapping[str, Result]
    over: bool
    successful: bool

    def missing(self) -> Iterator[tuple[str, Result]]:
        """Yield the instances that are why it has failed."""
        if self.over and not self.successful:
            bad = {name: each for name, each in self.results.items() if not each.code.is_good}
            own = {name: each for name, each in bad.items() if each.code is not ResultCode.LEFT}
            yield from (own or bad).items()


def outcome(results: Mapping[str, Result], for_all: bool) -> RunOutcome:
    """Return what these results amount to."""
    good = [result.code.is_good for result in results.values()]
    successful = any(good) if for_all else all(good)
    over = successful or not any(result.code.is_open for result in results.values())
    return RunOutcome(results, over, successful)


def result_since(log: RunLog, results: AllResults, number: int, name: str) -> Result | None:
    """Return what the instance has done in the run with that `number`, or in a later one that took
    its place; None if it is not in the run.

    A test restore of one named backup stands for nothing else, and nothing else for it.
    """
    known, first = results.get((log.plan, name)), log.run(number)
    if first is not None and not first.covers(name):
        return None
    if first is not None and first.only:
        return first.result(known)
    own = known.of_run(number) if known is not None else None
    if own is not None and own.code.is_good:
        return own
    if known is not None and known.good is not None and known.good.run >= number:
        return known.good
    found = own or (first.result(known) if first else Result(number, ResultCode.SUPERSEDED))
    if first is None and known is not None and known.last and known.last.run > number:
        found = known.last if found.code in _FOLLOWED else found
    for run in log.runs:
        if found.code in _FOLLOWED and run.number > found.run and run.covers(name):
            found = run.result(known) if not run.backup_id else found
    return found


def step_of(run: Run, result: Result, over: RunOutcome) -> tuple[Status | None, str]:
    """Return the status and the message of a step; no status while its task decides that."""
    words = result_words(result)
    if result.code.is_good or result.code is ResultCode.FORCED or over.successful:
        return Status.COMPLETE, words or _WORDS[ResultCode.LEFT]
    if result.code in (ResultCode.RUNNING, ResultCode.WAITING):
        return None, ""
    if result.code is ResultCode.CANCELLED and run.rest is ResultCode.CANCELLED:
        return Status.PENDING, words
    if result.code is ResultCode.LEFT and not over.over:
        return Status.COMPLETE, words
    # A plan with a step in ERROR has ended for those who watch it.
    return Status.ERROR if over.over else Status.DELAYED, words


def run_id(plan: str, result: Result) -> str:
    """Return `Task.run` of the try."""
    return str(RunId(plan, result.run, result.tries))
