"""Decides who fetches each of a pod's `uris`: the agent's fetcher, or the executor with its cache.

The executor may not reach a server that the agent reaches: its pod may have a network of its own,
and only the agent may know the proxy or the certificate authority. So the two take turns while
fetching fails. The executor proves and caches the file whoever has fetched it.
"""

from holdfast.core.records.failures import FailureKind
from holdfast.core.records.fetched import fetched_by_agent
from holdfast.core.records.pods import Json, Pod
from holdfast.service.model import PodSpec
from holdfast.service.sandbox_files import fetched_name
from holdfast.service.uri_section import downloads_of
from holdfast_executor.contract import DOWNLOADS_LABEL, FETCHED_FOLDER, credentials, downloads


def is_agents_turn(pod: Pod, spec: PodSpec) -> bool:
    """Return whether the last launch failed to fetch, and the executor was the one to try."""
    if not spec.downloads:
        return False
    failed = (task.failed for task in pod.tasks if task.failures and task.failed)
    if not any(each.kind is FailureKind.FETCH for each in failed):
        return False
    return _taken_in_turns(spec).isdisjoint(fetched_by_agent(pod))


def agent_uris(spec: PodSpec, agents_turn: bool) -> list[Json]:
    """Return the CommandInfo.URI of each file of the pod that the agent fetches.

    The agent leaves them packed: it would unpack them over the volumes. The executor does it.
    """
    own = _left_to_executor(spec, agents_turn)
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


def _left_to_executor(spec: PodSpec, agents_turn: bool) -> set[str]:
    own = {each.uri for each in spec.downloads if downloads.is_http(each.uri)}
    return own - _taken_in_turns(spec) if agents_turn else own


def _taken_in_turns(spec: PodSpec) -> set[str]:
    """The agent's fetcher writes addresses to its log, so it gets none with a credential."""
    own = (each.uri for each in spec.downloads if downloads.is_http(each.uri))
    return {uri for uri in own if credentials.hidden(uri) == uri}
