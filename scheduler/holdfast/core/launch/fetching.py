"""Decides who fetches each of a pod's `uris`: the agent's fetcher, or the executor with its cache.

The executor may not reach a server that the agent reaches: its pod may have a network of its own,
and only the agent may know the proxy or the certificate authority. So the agent gets the files that
the executor has failed to get. The executor proves and caches a file whoever has fetched it.
"""

from collections.abc import Collection

from holdfast.core.records.failures import FailureKind
from holdfast.core.records.fetched import fetched_by_agent
from holdfast.core.records.pods import Json, Pod
from holdfast.core.tasks.status import ended_by_agent
from holdfast.service.model import PodSpec
from holdfast.service.sandbox_files import fetched_name
from holdfast.service.uri_section import downloads_of
from holdfast_executor.contract import DOWNLOADS_LABEL, FETCHED_FOLDER, downloads


def handed_to_agent(pod: Pod, spec: PodSpec) -> set[str]:
    """Return the cached `uris` that the agent fetches for the next executor.

    The agent knows neither the cache nor the mirrors, so it gets no more files than it must. If it
    has failed, or has fetched a wrong file, the executor tries all again.
    """
    told = _failure_of_executor(pod) if spec.downloads else ""
    if not told:
        return set()
    own = _of_executor(spec)
    named = {uri for uri in spec.uris if told.startswith(downloads.cannot_fetch(fetched_name(uri)))}
    # No file is named if the program has crashed, or if a secret's value is part of the name.
    lacking, had = own & (named or own), own.intersection(fetched_by_agent(pod))
    return lacking | had if lacking - had else set()


def failed_to_fetch(pod: Pod) -> bool:
    """Return whether the last failure was that of a download. Then the agent fetches the runtimes:
    it may lack curl, or only the agent may reach the scheduler."""
    failures = (task.failed for task in pod.tasks if task.failures and task.failed)
    return any(failed.kind is FailureKind.FETCH for failed in failures)


def agent_uris(spec: PodSpec, handed: Collection[str]) -> list[Json]:
    """Return the CommandInfo.URI of each file of the pod that the agent fetches.

    The agent leaves them packed: it would unpack them over the volumes. The executor does it.
    """
    if not spec.uris:
        return []
    own = _of_executor(spec).difference(handed)
    return [
        {
            "value": uri,
            "output_file": f"{FETCHED_FOLDER}/{number}/{fetched_name(uri)}",
            "extract": False,
        }
        for number, uri in enumerate(spec.uris)
        if uri not in own
    ]


def download_labels(spec: PodSpec) -> dict[str, str]:
    """Return the label that tells the executor what to prove and cache."""
    return {DOWNLOADS_LABEL: downloads.encode(downloads_of(spec.uris, spec.downloads))}


def _of_executor(spec: PodSpec) -> set[str]:
    return {each.uri for each in spec.downloads if downloads.is_http(each.uri)}


def _failure_of_executor(pod: Pod) -> str:
    """Return the executor's words if the last launch has failed to fetch; else ""."""
    launched = max((task.launched for task in pod.tasks), default=0.0)
    for task in pod.tasks:
        failed = task.failed if task.failures else None
        if failed and failed.kind is FailureKind.FETCH and failed.at >= launched:
            return "" if ended_by_agent(task) else failed.text
    return ""
