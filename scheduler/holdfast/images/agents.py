"""Asks agents where they take images from."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import requests

from holdfast.http_session import within
from holdfast.mesos.access import Access
from holdfast.mesos.agent_api import AgentApi, Missing, NoAnswer, agent_urls
from holdfast.mesos.leader import LeaderDetector, MasterAddressError
from holdfast_executor.contract.downloads import is_http

SECONDS = 4.0
MOST_ASKED = 32


@dataclass(frozen=True, slots=True)
class AgentSource:
    """`registry` is the URL of the agents' --docker_registry; "" if that is a folder, or unknown.

    `why_not` says why it is unknown. With `no_folders` all agents pull from registries.
    """

    registry: str = ""
    may_log_in: bool = True
    why_not: str = "no agent that runs images has answered"
    no_folders: bool = False


def ask_agents(detector: LeaderDetector, access: Access, agent_access: Access) -> AgentSource:
    """Return what the agents that run images agree on. Agents that do not answer do not count."""

    def flags_of(url: str) -> dict[str, str]:
        try:
            with agent_access.session(url) as session:
                told = within(SECONDS, lambda: AgentApi(session, url).call("GET_FLAGS", None))
        except Missing, NoAnswer, requests.Timeout:
            return {}
        return {flag["name"]: flag.get("value", "") for flag in told.get("flags", ())}

    try:
        master = detector.detect(None, SECONDS)
        urls = list(agent_urls(access, master.url if master else None).values())
    except (MasterAddressError, NoAnswer) as error:
        return AgentSource(why_not=str(error))
    with ThreadPoolExecutor(MOST_ASKED) as pool:
        able = [e for e in pool.map(flags_of, urls[:MOST_ASKED]) if e.get("image_providers")]
    return common_source(able) if able else AgentSource()


def common_source(agents: list[dict[str, str]]) -> AgentSource:
    """Return what the flags of these agents agree on. Mesos ignores the path of a URL."""
    places = (flags.get("docker_registry", "") for flags in agents)
    urls = {"/".join(each.split("/")[:3]) if is_http(each) else "" for each in places}
    registry, why_not = (min(urls), "") if len(urls) == 1 else ("", "it differs between agents")
    may_log_in = any("docker_config" in flags for flags in agents)
    return AgentSource(registry, may_log_in, why_not, no_folders=all(urls))
