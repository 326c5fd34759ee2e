"""Reads from an instance's stored ExecutorInfo which files the Mesos fetcher downloads for it.

Holdfast's executor is a Python program. A scheduler may offer "runtimes", which are archives with a
Python interpreter, for agents that have none. The executor's command then runs a start script,
named `SCRIPT`, which is fetched too. The first URI in the command is always the executor itself.
"""

from holdfast.core.records.pods import Pod
from holdfast_executor.contract.start_command import SCRIPT


def was_offered_runtimes(pod: Pod) -> bool:
    """Return whether a scheduler that offers runtimes has launched the instance's last executor."""
    command = (pod.executor or {}).get("command", {})
    return SCRIPT in command.get("value", "")


def fetched_by_agent(pod: Pod) -> list[str]:
    """Return the URLs that the agent fetches for the last executor: `uris` of svc.yml and runtimes.

    The executor itself and the start script are left out.
    """
    command = (pod.executor or {}).get("command", {})
    uris_after_executor = command.get("uris", [])[1:]
    return [uri["value"] for uri in uris_after_executor if uri.get("output_file") != SCRIPT]
