"""Asks agents where they take images from."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import requests

from holdfast.http_session import within
from holdfast.mesos.access import Access
from holdfast.mesos.agent_api import AgentApi, Missing, NoAnswer, agent_urls
from holdfast.mesos.leader import LeaderDetector, MasterAddressError

SECONDS = 4.0
MOST_ASKED = 32


@dataclass(frozen=True, slots=True)
class AgentSource:
    """`registry` is the URL of the agents' --docker_registry; "" if that is a folder, or unknown.

    `why_not` says why it is unknown.
    """

    registry: str = ""
    may_log_in: bool = True
    why_not: str = "no agent that runs images has answered"


def ask_agents(detector: LeaderDetector, access: Access, agent_access: Access) -> AgentSource:
    """Return what the agents that run images agree on. Agents that do not answer do not count."""

    def flags_of(url: str) -> dict[str, str]:
        try:
            with agent_access.session() as session:
                told = within(SECONDS, lambda: AgentApi(session, url).call("GET_FLAGS", None))
        except (Missing, NoAnswer, requests.Timeout):
            return {}
        return {flag["name"]: flag.get("value", "") for flag in told.get("flags", ())}

    try:
        master = detector.detect(None, SECONDS)
        urls = list(agent_urls(access, master.url if master else None).values())
    except (MasterAddressError, NoAnswer) as error:
        return AgentSource(why_not=str(error))
    with ThreadPoolExecutor(MOST_ASKED) as pool:
        able = [e for e in pool.map(flags_of, urls[:MOST_ASKED]) if e.get("image_providers")]
    match sorted({flags.get("docker_registry", "") for flags in able}):
        case []:
            return AgentSource()
        case [url] if url.startswith(("http://", "https://")):
            without_path = "/".join(url.split("/")[:3])
            return AgentSource(without_path, any("docker_config" in flags for flags in able))
        case [_]:
            return AgentSource(why_not="")
    return AgentSource(why_not="it differs between agents")
