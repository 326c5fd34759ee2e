"""Gets the real error of a launch that has failed before its task began.

Mesos gives no useful message if the agent cannot fetch the launch's URIs, or if the executor ends
before it starts the task. The real error, such as "HTTP 404" or "python3: not found", is only in
the output in the sandbox.

The core does no I/O. So `request_launch_error` puts a request into the *outbox*, the list of
effects of the present step, and the engine reads the output from the agent. The response arrives as
an event of a later step. `record_launch_error` then puts the error into the task's record.
"""

from dataclasses import replace

from holdfast.core.effects import ReadFetchError
from holdfast.core.events import FetchErrorRead
from holdfast.core.outbox import Outbox
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.tasks.cause import with_launch_error
from holdfast.core.tasks.missing_programs import describe_executor_exit
from holdfast.service.instance_names import executor_id


def request_launch_error(
    ledger: Ledger, outbox: Outbox, pod: Pod, task_id: str, executor_ended_at: float | None = None
) -> None:
    """Request the error of the task's launch from its sandbox.

    `executor_ended_at` is the time of the failure if the executor has ended. None means that the
    fetch has failed.
    """
    agent_id = ledger.agent_of(task_id)
    framework_id = ledger.framework_id
    if not agent_id or not framework_id:
        return
    executor_id_prefix = executor_id(ledger.service.name, pod.name, "")
    outbox.send(
        ReadFetchError(
            pod.name,
            task_id,
            agent_id,
            framework_id,
            executor_id_prefix,
            pod.executor_id,
            executor_ended_at,
        )
    )


def record_launch_error(ledger: Ledger, outbox: Outbox, event: FetchErrorRead) -> None:
    """Add the error to the task's last failure and log it, if it is about that failure.

    The task may have been launched again in the meantime, with another id.
    """
    pod = ledger.pods.get(event.pod)
    if pod is None or not event.text:
        return
    for task in pod.tasks:
        failure = task.last_failure
        if failure is None or _without_launch_id(task.id) != _without_launch_id(event.task_id):
            continue
        # `ended_at` is the `executor_ended_at` of the request, so None means a failed fetch.
        if event.ended_at is None:
            explains_failure = failure.kind is FailureKind.FETCH
            text = event.text
        else:
            explains_failure = failure.at == event.ended_at
            host = pod.reservation.hostname if pod.reservation else ""
            text = describe_executor_exit(host, event.text)
        if explains_failure and failure.text != text:
            explained_task = replace(task, last_failure=with_launch_error(failure, text))
            ledger.put_pod(ledger.pods[event.pod].with_task(explained_task))
            outbox.log(f"{event.pod}: {text}")


def _without_launch_id(task_id: str) -> str:
    """Return the part of a task id that is the same in all launches of the task."""
    return task_id.rpartition("__")[0]
