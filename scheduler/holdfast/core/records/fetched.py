"""Reads from an instance's ExecutorInfo which files its agent fetches."""

from holdfast.core.records.pods import Pod


def fetched_by_agent(pod: Pod) -> list[str]:
    """Return those of the pod's `uris` that the agent fetches for its last executor."""
    uris = (pod.executor or {}).get("command", {}).get("uris", [])
    return [each["value"] for each in uris[1:]]  # the first is the executor itself
