"""Routes that show the runs of backups and of test restores."""

from typing import Annotated, TypedDict

from fastapi import HTTPException, Response

from holdfast.agent.backup.rules.caveats import caveats_in
from holdfast.api.answers import Example, as_json, documented, look_up, new_router, ok
from holdfast.api.context import Current
from holdfast.api.server.parameters import in_path
from holdfast.core.plans.backup_runs import (
    CAVEAT_MESSAGES,
    RunOutcome,
    describe_backup_result,
    result_since,
    summarize_run,
)
from holdfast.core.records.backup_runs import BackupResult, BackupRun, BackupRunLog, ResultCode
from holdfast.core.tasks.backup_end import failure_code_of
from holdfast.core.view import View
from holdfast.service.model import backup_task

router = new_router("backups")


class WarningBody(TypedDict):
    """What is amiss with a success. `code` is `line-failed`, `server-killed`, `much-smaller`,
    `input-left`, `left-running`, `links-lead-out`, `repository-on-agent`, `keep-failed`,
    `prune-failed`, `no-room-freed`, `older-damaged`, `notes-dropped`, `attributes-lost`,
    `may-lack-writes` or `other`."""

    code: Annotated[str, Example("keep-failed")]
    message: Annotated[str, Example("`keep` cannot remove old backups, so the repository grows")]


class ResultBody(TypedDict):
    """What an instance has done. `result` is `waiting`, `running`, `retrying`, `made`, `verified`,
    `left_to_another`, `failed`, `timed_out`, `skipped_down`, `skipped_busy`, `skipped_by_operator`,
    `superseded` or `cancelled`. `backup` is the id of what it has made, or was told to verify.
    `trouble` says why it failed, such as `wrong-password`; `message` is for people. Times are in
    seconds since the epoch.
    """

    instance: Annotated[str, Example("hello-0")]
    run: Annotated[int, Example(12)]
    result: Annotated[str, Example("made")]
    backup: Annotated[str | None, Example("00853ee9")]
    trouble: Annotated[str | None, Example("unreachable")]
    message: Annotated[str, Example("backup 00853ee9")]
    warnings: list[WarningBody]
    tries: Annotated[int, Example(1)]
    began: Annotated[float | None, Example(1700000000.0)]
    deadline: Annotated[float | None, Example(1700086400.0)]
    ended: Annotated[float | None, Example(1700000060.0)]


class OutcomeBody(TypedDict):
    """`status` is `running`, `failed`, or `succeeded`: every instance has, or one for all. `errors`
    name the instances that are why it failed."""

    plan: Annotated[str, Example("backup-nightly")]
    run: Annotated[int, Example(12)]
    status: Annotated[str, Example("succeeded")]
    errors: Annotated[list[str], Example([])]
    instances: list[ResultBody]


class RunBody(OutcomeBody):
    """`by` started it. `only` is the instance if it is not for all, `backup` what that verifies."""

    by: Annotated[str, Example("schedule")]
    scheduled: Annotated[bool, Example(True)]
    began: Annotated[float, Example(1700000000.0)]
    ended: Annotated[float | None, Example(1700000060.0)]
    only: Annotated[str | None, Example("hello-0")]
    backup: Annotated[str | None, Example("00853ee9")]


class RunsBody(TypedDict):
    """`suspended` are the plans whose schedule an operator has suspended."""

    runs: list[RunBody]
    suspended: Annotated[list[str], Example([])]


RunPlan = Annotated[str, in_path("`backup-NAME` or `verify-NAME`.", "backup-nightly")]
RunNumber = Annotated[str, in_path("A run from `/v1/backup-runs`.", "12")]


@router.get("/backup-runs", responses={200: ok(RunsBody)})
async def list_runs(context: Current) -> Response:
    """List the last runs of each backup and of its test restores, newest first."""
    view = context.view
    logs = list(_logs(view).values())
    runs = [_run(view, log, run) for log in logs for run in log.runs]
    body: RunsBody = {
        "runs": sorted(runs, key=lambda each: (each["began"], each["run"]), reverse=True),
        "suspended": [log.plan for log in logs if log.suspended],
    }
    return as_json(body)


@router.get("/backup-runs/{plan}/{run}", responses=documented(ok(OutcomeBody), 404))
async def show_outcome(context: Current, plan: RunPlan, run: RunNumber) -> Response:
    """Show whether each instance has succeeded since a run began: in it, or in a later one.

    Poll this to wait for a run. An instance that waits for its turn when the next run begins has
    its turn in that one.
    """
    view = context.view
    log = look_up("plan with runs", plan, _logs(view))
    number = int(run) if run.isdecimal() and len(run) < 10 else 0
    if log.latest is None or not 0 < number <= log.latest.number:
        raise HTTPException(404, f"{plan} has no such run. `holdfast backup runs` shows the last.")
    since = {name: result_since(log, view.results, number, name) for name in _names(view, plan)}
    results = {name: result for name, result in since.items() if result is not None}
    return as_json(_outcome(plan, number, _summed(view, plan, results)))


def _logs(view: View) -> dict[str, BackupRunLog]:
    """Return those of the plans that svc.yml has: the core may not have dropped the others yet."""
    names = {backup.name for _, backup in view.service.backups.values()}
    return {
        plan: view.backup_runs[plan]
        for plan in sorted(view.backup_runs)
        if plan.partition("-")[2] in names
    }


def _names(view: View, plan: str) -> list[str]:
    pod, _ = view.service.backups[backup_task(plan.partition("-")[2])]
    return [f"{pod.type}-{index}" for index in range(pod.count)]


def _summed(view: View, plan: str, results: dict[str, BackupResult]) -> RunOutcome:
    _, backup = view.service.backups[backup_task(plan.partition("-")[2])]
    return summarize_run(results, for_all=bool(backup.member))


def _run(view: View, log: BackupRunLog, run: BackupRun) -> RunBody:
    names = filter(run.covers, _names(view, log.plan))
    results = {name: run.result(view.results.get((log.plan, name))) for name in names}
    return {
        **_outcome(log.plan, run.number, _summed(view, log.plan, results)),
        "by": run.by,
        "scheduled": run.scheduled,
        "began": run.began,
        "ended": run.ended or None,
        "only": run.only or None,
        "backup": run.backup_id or None,
    }


def _outcome(plan: str, number: int, summed: RunOutcome) -> OutcomeBody:
    ended = "succeeded" if summed.successful else "failed"
    return {
        "plan": plan,
        "run": number,
        "status": ended if summed.is_over else "running",
        "errors": [
            f"{name}: {describe_backup_result(each)}" for name, each in summed.failed_instances()
        ],
        "instances": [_result(name, each) for name, each in summed.results.items()],
    }


def _result(name: str, result: BackupResult) -> ResultBody:
    failed = result.failure_code and not result.code.is_good
    return {
        "instance": name,
        "run": result.run,
        "result": result.code.value,
        "backup": result.backup_id or None,
        "trouble": failure_code_of(result.failure_code).name.lower().replace("_", "-")
        if failed
        else None,
        "message": describe_backup_result(result),
        "warnings": [
            {"code": each.code, "message": CAVEAT_MESSAGES[each]}
            for each in caveats_in(result.caveats)
        ],
        "tries": result.tries,
        "began": result.began or None,
        "deadline": (result.deadline or None) if result.code is not ResultCode.RETRYING else None,
        "ended": result.ended or None,
    }
