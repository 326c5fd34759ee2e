"""The agents of the cluster, as the API asks them: what tasks wrote, and what they use."""

import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial

from holdfast.mesos.access import Access
from holdfast.mesos.agent_api import AgentApi, Call, NoAnswer, agent_urls
from holdfast.mesos.machines import Machine, ask_machines
from holdfast.mesos.sandbox import Output, OutputWanted, read_output
from holdfast.mesos.usage import Sample, cpus, sample

URLS_SECONDS = 10.0
"""For how long the master is not asked again where its agents are."""
LISTED_SECONDS = 1.0
"""For how long the list of machines is handed out again."""
BETWEEN_SAMPLES = 1.0
AT_ONCE = 16
"""Agents that are asked at the same time."""
FRESH_SECONDS = 3.0
"""For how long a measurement of an agent is handed out, from its start: many may look on."""


@dataclass(frozen=True, slots=True)
class Usage:
    """What a pod instance uses now; None and no volume where its agent does not measure it."""

    cpus: float | None
    memory_mb: float | None
    volumes: Mapping[str, float]


class Agents:
    """Asks by `agent_access`, whose principal needs to read and no more. Safe from any thread."""

    def __init__(
        self, access: Access, agent_access: Access, master_url: Callable[[], str | None]
    ) -> None:
        """`access` is for the master, which knows where agents are."""
        self._access = access
        self._agent_access = agent_access
        self._master_url = master_url
        self._urls: tuple[float, Mapping[str, str]] = (0.0, {})
        self._threads = ThreadPoolExecutor(AT_ONCE, "usage")
        self._lock = threading.Lock()
        self._measured: dict[tuple[str, str], tuple[float, Future[dict[str, Usage]]]] = {}
        self._listed: tuple[float, Future[tuple[Machine, ...]]] | None = None
        self._lister = ThreadPoolExecutor(1, "machines")

    def machines(self, max_age: float = 0.0) -> Future[tuple[Machine, ...]]:
        """Return the master's answer about its agents, which may be NoInventory.

        Everybody who asks meanwhile, soon after, or within `max_age` seconds, gets the same.
        """
        now = time.monotonic()
        with self._lock:
            last = self._listed
            if last is None or (last[1].done() and now >= last[0] + max(max_age, LISTED_SECONDS)):
                asked = self._lister.submit(ask_machines, self._access, self._master_url())
                last = self._listed = now, asked
            return last[1]

    def read_output(self, wanted: OutputWanted) -> Output:
        """Return what a task wrote. Raises NoAnswer."""
        with ExitStack() as sessions:
            return read_output(lambda id_: sessions.enter_context(self._agent(id_)), wanted)

    def usage(
        self, agents: Collection[str], framework_id: str
    ) -> tuple[dict[str, Usage], dict[str, str]]:
        """Return what is used, by the id of the executor, and why agents did not tell, by theirs.

        It takes a second, over which the use of cpus is measured. Everybody who asks meanwhile, or
        soon after, gets the same.
        """
        used: dict[str, Usage] = {}
        silent: dict[str, str] = {}
        for agent_id, measured in self._shared(agents, framework_id).items():
            try:
                used.update(measured.result())
            except NoAnswer as problem:
                silent[agent_id] = str(problem)
        return used, silent

    def _shared(
        self, agents: Collection[str], framework_id: str
    ) -> dict[str, Future[dict[str, Usage]]]:
        """Return the measurement of each agent: one under way or fresh, or else a new one."""
        now = time.monotonic()
        with self._lock:
            self._measured = {
                key: (began, measured)
                for key, (began, measured) in self._measured.items()
                if not measured.done() or now < began + FRESH_SECONDS
            }
            for key in ((agent_id, framework_id) for agent_id in agents):
                if key not in self._measured:
                    self._measured[key] = now, self._threads.submit(self._measure, *key)
            return {agent_id: self._measured[agent_id, framework_id][1] for agent_id in agents}

    def _measure(self, agent_id: str, framework_id: str) -> dict[str, Usage]:
        with self._agent(agent_id) as call:
            take = partial(sample, call, framework_id)
            before = take()
            time.sleep(BETWEEN_SAMPLES)
            return {id_: _usage(before.get(id_), now) for id_, now in take().items()}

    @contextmanager
    def _agent(self, agent_id: str) -> Iterator[Call]:
        with self._agent_access.session(url := self._url(agent_id)) as session:
            yield AgentApi(session, url).call

    def _url(self, agent_id: str) -> str:
        """Return where an agent is; without a master, where it was last. Raises NoAnswer."""
        asked, urls = self._urls
        if agent_id not in urls or time.monotonic() - asked > URLS_SECONDS:
            self._urls = time.monotonic(), urls  # others need not wait for the master, too
            try:
                urls = agent_urls(self._access, self._master_url())
            except NoAnswer:
                if agent_id not in urls:
                    raise
            self._urls = time.monotonic(), urls
        if agent_id not in urls:
            raise NoAnswer("its agent cannot be reached")
        return urls[agent_id]


NO_AGENTS = Agents(Access(), Access(), lambda: None)
"""Agents of nobody, for when no master is connected."""


def _usage(before: Sample | None, now: Sample) -> Usage:
    return Usage(cpus(before, now), now.memory_mb, now.volumes)
