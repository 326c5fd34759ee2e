"""Reads from an instance's ExecutorInfo which files its agent fetches."""

from holdfast.core.records.pods import Pod
from holdfast_executor.contract.start_command import SCRIPT


def was_offered_runtimes(pod: Pod) -> bool:
    """Return whether a scheduler with runtimes has started the last executor."""
    return SCRIPT in (pod.executor or {}).get("command", {}).get("value", "")


def fetched_by_agent(pod: Pod) -> list[str]:
    """Return the `uris` and runtimes that the agent fetches for its last executor."""
    uris = (pod.executor or {}).get("command", {}).get("uris", [])
    # The first is the executor itself.
    return [each["value"] for each in uris[1:] if each.get("output_file") != SCRIPT]
