"""Asks the instances of endpoints with a `role` whether they lead, all the time."""

import ssl
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from string import Template
from typing import Any, Protocol

import requests
import structlog
from requests.adapters import HTTPAdapter

from holdfast.core.records.addresses import values, values_of_one
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.discovery.leader import Leadership
from holdfast.engine import command
from holdfast.http_session import ask, open_session
from holdfast.mesos.messages import TaskState
from holdfast.netloc import url_host
from holdfast.service.admission.commands import Key, SchedulerCommand
from holdfast.service.admission.policy import Policy
from holdfast.service.disruption_section import POD_INSTANCE
from holdfast.service.extra_model import EndpointSpec, RoleCheck
from holdfast.service.extra_section import POD

EVERY_SECONDS = 1.0
ANSWER_SECONDS = 3.0
AT_ONCE = 16
"""The maximum number of questions at the same time."""

LEADS, FOLLOWS = 0, 1
"""Exit codes of commands. Any other one is no answer."""

log = structlog.get_logger("holdfast.discovery")


class Undecided(Exception):
    """Who leads is not known yet."""

    def __init__(self, endpoint: str, why: str = "") -> None:
        super().__init__(
            why
            or f"The scheduler has just started, and does not know yet which instance of"
            f" {endpoint!r} leads. Ask again in a few seconds; until then, use the last address."
        )


class NotAsked(Undecided):
    """The command that asks the instances waits for permission, which can take long."""

    def __init__(self, endpoint: str) -> None:
        super().__init__(
            endpoint,
            f"The scheduler does not know which instance of {endpoint!r} leads: its `role.command`"
            " waits for permission. `holdfast health` shows what to do; until then, use the last"
            " address.",
        )


class Leaders(Protocol):
    """Knows which instances lead."""

    def leader(self, service: str, endpoint: str) -> str | None:
        """Return the instance that leads, None if none does. Raises Undecided."""
        ...


class _NoLeaders:
    def leader(self, service: str, endpoint: str) -> str | None:
        raise Undecided(endpoint)


NO_LEADERS: Leaders = _NoLeaders()
"""Nobody is asked."""


@dataclass(frozen=True, slots=True)
class Question:
    """Whether an instance leads; `variables` are those of the URL or command."""

    service: str
    endpoint: str
    instance: str
    task_id: str
    check: RoleCheck
    variables: Mapping[str, str]
    policy: Policy


class LeaderWatch:
    """The leaders of all endpoints with a `role`."""

    def __init__(self, views: Callable[[], Mapping[str, View]]) -> None:
        self._views = views
        self._known: dict[tuple[str, str], Leadership] = {}
        self._told: dict[tuple[str, str], tuple[str | None, list[str]]] = {}
        self._asked: set[tuple[str, str, str]] = set()
        self._lock = threading.Lock()
        self._stopped = threading.Event()
        self._threads = ThreadPoolExecutor(AT_ONCE, thread_name_prefix="leaders")
        self._trusted: Callable[[], str] = str
        self._roots = ""
        self._session = open_session(adapter=_Trusting(""))

    def start(self, trusted: Callable[[], str]) -> None:
        """Begin to ask. `trusted` are the authorities that sign for instances, in PEM form."""
        self._trusted = trusted
        threading.Thread(target=self._run, name="leaders", daemon=True).start()

    def stop(self) -> None:
        self._stopped.set()
        self._threads.shutdown(wait=False, cancel_futures=True)

    def leader(self, service: str, endpoint: str) -> str | None:
        """Return the instance that leads, None if none does. Raises Undecided."""
        with self._lock:
            known = self._known.get((service, endpoint))
            if known is None or not known.known:
                raise Undecided(endpoint)
            return known.leader

    def _run(self) -> None:
        while not self._stopped.wait(EVERY_SECONDS):
            self.look()

    def look(self) -> None:
        """Ask every instance that is not being asked."""
        wanted = set()
        for service, view in self._views().items():
            facts: dict[str, str] | None = None
            for spec in view.service.endpoints:
                if spec.role is None or waits_for_permission(view, spec.role):
                    continue
                if facts is None:
                    self._trust(self._trusted())
                facts = facts or values(view.service, view.pods, view.domains)
                wanted.add((service, spec.name))
                self._look_at(service, spec, list(_questions(service, view, spec, facts)))
        with self._lock:
            for gone in self._known.keys() - wanted:
                del self._known[gone]
                self._told.pop(gone, None)

    def _trust(self, roots: str) -> None:
        if roots != self._roots:  # the scheduler replaces its own authority from time to time
            self._roots, self._session = roots, open_session(adapter=_Trusting(roots))

    def _look_at(self, service: str, spec: EndpointSpec, questions: list[Question]) -> None:
        with self._lock:
            known = self._known.setdefault((service, spec.name), Leadership())
            known.runs([each.instance for each in questions])
            keys = {(service, spec.name, each.instance): each for each in questions}
            fresh = keys.keys() - self._asked
            self._asked |= fresh
        for key in fresh:
            if not self._stopped.is_set():
                self._threads.submit(self._ask, keys[key])

    def _ask(self, question: Question) -> None:
        leads = None
        try:
            leads = self.answer(question)
        except Exception:  # otherwise it would stay hidden in the thread's future
            log.exception("asking an instance for its role failed", instance=question.instance)
        where = question.service, question.endpoint
        with self._lock:
            self._asked.discard((*where, question.instance))
            known = self._known.get(where)
            if known is None:
                return
            known.heard(question.instance, question.task_id, leads, time.monotonic())
            told = known.leader, known.rivals
            if not known.known or self._told.get(where) == told:
                return
            self._told[where] = told
        self._tell(question, *told)

    def _tell(self, question: Question, leader: str | None, rivals: list[str]) -> None:
        where = {"service": question.service, "endpoint": question.endpoint}
        if rivals:
            log.warning(
                "several instances say that they lead; clients are led to one at the most",
                **where,
                leader=leader,
                others=rivals,
            )
        else:
            log.info("the leader is known" if leader else "no instance leads", **where, to=leader)

    def answer(self, question: Question) -> bool | None:
        """Return whether the instance leads; None if it does not answer."""
        if question.check.command:
            return self._run_command(question)
        url = Template(question.check.url).safe_substitute(
            {
                name: url_host(value) if name.endswith("_IP") else value
                for name, value in question.variables.items()
            }
        )
        try:
            said = ask(self._session, "GET", url, ANSWER_SECONDS)
        except requests.RequestException:
            return None
        return 200 <= said.status < 300

    def _run_command(self, question: Question) -> bool | None:
        try:
            ended = command.run(
                SchedulerCommand(Key.ROLE, question.check.command),
                question.policy,
                question.variables,
                self._stopped,
                ANSWER_SECONDS,
            )
        except (OSError, ValueError, subprocess.SubprocessError) as error:
            log.warning("the command for a role cannot run", error=str(error))
            return None
        if ended.killed is not None or ended.code not in (LEADS, FOLLOWS):
            return None
        return ended.code == LEADS


def waits_for_permission(view: View, role: RoleCheck) -> bool:
    """Return whether the check is a command that may not run."""
    return bool(role.command) and not view.policy.allows(SchedulerCommand(Key.ROLE, role.command))


def _questions(
    service: str, view: View, spec: EndpointSpec, facts: Mapping[str, str]
) -> Iterator[Question]:
    assert spec.role is not None
    assert spec.pod is not None
    for index in range(view.service.pod(spec.pod).count):
        pod = view.pods.get(f"{spec.pod}-{index}")
        task_id = _running_task(pod, spec) if pod is not None else None
        if task_id is None:
            continue
        name = f"{spec.pod}-{index}"
        variables = {**facts, **values_of_one(facts, name, POD), POD_INSTANCE: name}
        yield Question(service, spec.name, name, task_id, spec.role, variables, view.policy)


def _running_task(pod: Pod, spec: EndpointSpec) -> str | None:
    """Return the id of the task that listens on the endpoint's port, if it may run."""
    held = pod.reservation.ports if pod.reservation is not None else ()
    listening = next((port.task for port in held if port.name == spec.port), None)
    task = pod.task(listening) if listening is not None else None
    runs = task is not None and (task.uncertain or task.state is TaskState.RUNNING)
    return task.id if task is not None and runs else None


class _Trusting(HTTPAdapter):
    """Also trusts the authorities whose certificates are given in PEM form."""

    def __init__(self, trusted: str) -> None:
        self._context = ssl.create_default_context()
        if trusted:
            self._context.load_verify_locations(cadata=trusted)
        super().__init__(pool_maxsize=AT_ONCE)

    def init_poolmanager(self, *args: Any, **more: Any) -> None:
        super().init_poolmanager(*args, ssl_context=self._context, **more)
