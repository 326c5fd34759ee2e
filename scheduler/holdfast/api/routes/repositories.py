"""Routes for repositories as a whole: the backups of other services, and the password."""

import re
from typing import Annotated, TypedDict

from fastapi import HTTPException, Query, Response
from starlette.concurrency import run_in_threadpool

from holdfast.api.answers import Example, as_json, commanded, documented, need, new_router, ok
from holdfast.api.auth.access import caller
from holdfast.api.context import Context, Current, Unanswered
from holdfast.api.routes.backup_list import BackupsBody, backups_body
from holdfast.api.server.parameters import in_path
from holdfast.backup.password import Progress, State
from holdfast.core.operator_commands import ChangePassword

router = new_router("backups")

SERVICE_NAME = re.compile(r"/?[A-Za-z0-9][A-Za-z0-9_./-]{0,250}")


class PasswordChangeBody(TypedDict):
    """`state` is `running`, `done` or `failed`."""

    state: Annotated[str, Example("running")]
    message: Annotated[str, Example("adding the new password to hello/hello-0/nightly")]


RepositoryName = Annotated[str, in_path("A repository of `--backup-repositories`.", "archive")]
Service = Annotated[str, Query(description="The name of the service.", examples=["hello"])]


@router.get("/repositories/backups", responses=documented(ok(BackupsBody), 400))
async def list_backups_of(context: Current, service: Service) -> Response:
    """List the backups of any service, also of one that was removed or is lost."""
    if not SERVICE_NAME.fullmatch(service):
        raise HTTPException(400, f"service: expected the name of a service, found {service[:60]!r}")
    reader = None if context.service is None else context.view.service
    found = await run_in_threadpool(context.backup_store.lister.find_lost, service, reader)
    return as_json(backups_body(found, []))


@router.post(
    "/repositories/{repository}/password",
    responses=commanded("Begun", "The password of archive is being changed", 404),
)
async def change_password(context: Current, repository: RepositoryName) -> Response:
    """Change the password of a repository, for all services of the scheduler.

    No password is sent. Its `env-file` must have the new one as `RESTIC_PASSWORD`, and the present
    one as `FORMER_RESTIC_PASSWORD`. A GET tells the progress. It can be repeated at any time.
    """
    store, service = context.backup_store, _journalling(context)
    need("repository", repository, {each.name: each for each in store.repositories.repositories})
    refusal = await run_in_threadpool(store.passwords.refusal, repository)
    try:
        answer = await context.ask(ChangePassword(repository, failure=refusal), service)
    except Unanswered:  # its own words say that the command is carried out later
        raise Unanswered(
            "The password was not changed, because the scheduler could not store the command in"
            " time. The journal may show it later. Repeat the command when ZooKeeper is available."
        ) from None
    by, service = caller.get(), context.service or service

    def ended(progress: Progress) -> None:
        done, text = progress.state is State.DONE, progress.message
        result, failure = (text, "") if done else ("", text)
        context.source.command(ChangePassword(repository, result, failure, by=by, service=service))
        store.watch.look_again()

    if answer.status == 200:
        store.passwords.start(repository, ended)
    return as_json(answer.body, answer.status)


@router.get(
    "/repositories/{repository}/password", responses=documented(ok(PasswordChangeBody), 404)
)
async def password_change(context: Current, repository: RepositoryName) -> Response:
    """Show how far the change of the password is, or how it has ended."""
    progress = context.backup_store.passwords.progress(repository)
    if progress is None:
        raise HTTPException(
            404,
            f"No change of the password of {repository} has begun since this scheduler leads. If"
            f" one was interrupted, repeat `holdfast backup change-password {repository}`.",
        )
    return as_json({"state": progress.state.value, "message": progress.message})


def _journalling(context: Context) -> str:
    """Return the service whose journal gets a command that is about all of them."""
    staying = [name for name, view in context.views.items() if view.uninstalling is None]
    if not staying:
        raise HTTPException(
            409, "The scheduler has no service that could store the command. Nothing was changed."
        )
    return min(staying)
