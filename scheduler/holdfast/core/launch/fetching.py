"""Decides who fetches each of a pod's `uris`: the agent's fetcher, or Holdfast's executor.

A URI with a checksum is a *download*. The executor normally fetches a download itself, because it
keeps a cache and knows the mirrors. But the executor may not reach a server that the agent reaches:
the pod may have a network of its own, and only the agent may know the proxy or the certificate
authority. So after the executor has failed to get a file, the agent fetches it at the next launch.
The executor verifies and caches a download whoever has fetched it.
"""

from collections.abc import Collection

from holdfast.core.records.failures import FailureKind
from holdfast.core.records.fetched_files import fetched_by_agent
from holdfast.core.records.pods import Json, Pod
from holdfast.core.tasks.status import ended_by_agent
from holdfast.service.model import PodSpec
from holdfast.service.sandbox_files import fetched_name
from holdfast.service.uri_section import downloads_of
from holdfast_executor.contract import DOWNLOADS_LABEL, FETCHED_FOLDER, downloads


def handed_to_agent(pod: Pod, spec: PodSpec) -> set[str]:
    """Return the downloads that the agent fetches for the instance's next executor.

    The two take turns. If the executor has failed to get a file, the agent gets that file, besides
    those that it had last time. If the agent has failed, or has fetched a file that the executor
    then rejected, the result is empty and the executor tries all files again.
    """
    error = _executor_fetch_error(pod) if spec.downloads else ""
    if not error:
        return set()
    candidates = _executor_downloads(spec)
    named_in_error = {
        uri for uri in spec.uris if error.startswith(downloads.cannot_fetch(fetched_name(uri)))
    }
    # The error names no file if the program has crashed, or if a secret is part of the name.
    failed = candidates & (named_in_error or candidates)
    handed_last_time = candidates.intersection(fetched_by_agent(pod))
    if failed <= handed_last_time:  # the agent has fetched them, and they were wrong
        return set()
    return failed | handed_last_time


def failed_to_fetch(pod: Pod) -> bool:
    """Return whether a task's present failure is that something could not be fetched.

    The agent then also fetches the *runtimes* (packaged programs, such as Python, that the
    scheduler serves). The executor's start script may lack curl, or may not reach the scheduler.
    """
    failures = (task.last_failure for task in pod.tasks if task.failure_count and task.last_failure)
    return any(failure.kind is FailureKind.FETCH for failure in failures)


def agent_uris(spec: PodSpec, handed: Collection[str]) -> list[Json]:
    """Return a CommandInfo.URI for each file that the agent fetches, with the `handed` downloads.

    The agent must not extract archives, because it could overwrite the persistent volumes in the
    sandbox. The executor extracts them.
    """
    if not spec.uris:
        return []
    for_executor = _executor_downloads(spec).difference(handed)
    return [
        {
            "value": uri,
            "output_file": f"{FETCHED_FOLDER}/{number}/{fetched_name(uri)}",
            "extract": False,
        }
        for number, uri in enumerate(spec.uris)
        if uri not in for_executor
    ]


def download_labels(spec: PodSpec) -> dict[str, str]:
    """Return the ExecutorInfo label that lists the downloads with their checksums."""
    return {DOWNLOADS_LABEL: downloads.encode(downloads_of(spec.uris, spec.downloads))}


def _executor_downloads(spec: PodSpec) -> set[str]:
    """Return the downloads that the executor can fetch, which are those by HTTP or HTTPS."""
    return {download.uri for download in spec.downloads if downloads.is_http(download.uri)}


def _executor_fetch_error(pod: Pod) -> str:
    """Return the executor's message if it failed to fetch a file in the last launch, else ""."""
    last_launch = max((task.launched_at for task in pod.tasks), default=0.0)
    for task in pod.tasks:
        failure = task.last_failure if task.failure_count else None
        if failure and failure.kind is FailureKind.FETCH and failure.at >= last_launch:
            return "" if ended_by_agent(task) else failure.text
    return ""
