"""Asks the instances of endpoints whether they lead, or pass `only-if`, all the time."""

import ssl
import subprocess
import threading
from bisect import bisect_left, bisect_right
from collections import ChainMap
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import lru_cache
from string import Template
from typing import Any, Protocol

import requests
import structlog
from requests.adapters import HTTPAdapter

from holdfast import private_authorities
from holdfast.core.events import RoleAnswered
from holdfast.core.records.addresses import address_variables, variables_of_instance
from holdfast.core.records.task_records import Task
from holdfast.core.roles.election import RoleAnswer
from holdfast.core.roles.leaders import listening_tasks
from holdfast.core.view import View
from holdfast.engine import command
from holdfast.http_session import ask, open_session
from holdfast.netloc import url_host
from holdfast.service.admission.commands import Key, SchedulerCommand
from holdfast.service.admission.policy import Policy
from holdfast.service.disruption_section import POD_INSTANCE
from holdfast.service.extra_model import RoleCheck
from holdfast.service.extra_section import POD
from holdfast.service.task_env import env_name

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
            " waits for permission. `holdfast status` shows what to do; until then, use the last"
            " address.",
        )


class NotChecked(Undecided):
    """Not all instances were asked for `only-if` yet."""

    def __init__(self, endpoint: str) -> None:
        super().__init__(
            endpoint,
            f"The scheduler has not yet checked all instances of {endpoint!r}. Ask again in a few"
            " seconds; until then, use the last addresses.",
        )


class Leaders(Protocol):
    """Knows which instances lead, and which pass `only-if`."""

    def leader(self, service: str, endpoint: str) -> str | None:
        """Return the instance that leads, None if none does. Raises Undecided."""
        ...

    def passing(self, service: str, endpoint: str) -> frozenset[str]:
        """Return the ids of the tasks that pass `only-if`. Raises Undecided."""
        ...


class _NoLeaders:
    def leader(self, service: str, endpoint: str) -> str | None:
        raise Undecided(endpoint)

    def passing(self, service: str, endpoint: str) -> frozenset[str]:
        raise NotChecked(endpoint)


NO_LEADERS: Leaders = _NoLeaders()
"""Nobody is asked."""


@dataclass(frozen=True, slots=True)
class Question:
    """Whether an instance leads; `ready` is as in `RoleAnswer`, `variables` are for the check."""

    service: str
    endpoint: str
    instance: str
    task_id: str
    ready: bool | None
    check: RoleCheck
    variables: Mapping[str, str]
    policy: Policy


class LeaderWatch:
    """Asks the instances. The core decides by their answers, and the views have the result."""

    def __init__(self, views: Callable[[], Mapping[str, View]]) -> None:
        self._views = views
        self._post: Callable[[RoleAnswered], None] | None = None
        self._asked: set[tuple[str, str, str]] = set()
        self._questions: dict[str, tuple[object, list[Question]]] = {}
        """By service, with all that they were made from."""
        self._checked: dict[tuple[str, str], dict[str, bool | None]] = {}
        """By service, endpoint and task, whether it passes `only-if`; None in the first round."""
        self._lock = threading.Lock()
        self._stopped = threading.Event()
        self._threads = ThreadPoolExecutor(AT_ONCE, thread_name_prefix="leaders")
        self._trusted: Callable[[], str] = str
        self._roots = ""
        self._session = lru_cache(1)(lambda roots: open_session(adapter=_Trusting(roots)))

    def answers_to(self, post: Callable[[RoleAnswered], None]) -> None:
        """Say who gets the answers. Until then nobody is asked."""
        self._post = post

    def start(self, trusted: Callable[[], str]) -> None:
        """Begin to ask. `trusted` are the authorities that sign for instances, in PEM form."""
        self._trusted = trusted
        threading.Thread(target=self._run, name="leaders", daemon=True).start()

    def stop(self) -> None:
        self._stopped.set()
        self._threads.shutdown(wait=False, cancel_futures=True)

    def leader(self, service: str, endpoint: str) -> str | None:
        """Return the instance that leads, None if none does. Raises Undecided."""
        view = self._views().get(service)
        if view is None or endpoint not in view.endpoint_roles:
            raise Undecided(endpoint)
        return view.endpoint_roles[endpoint].leader

    def passing(self, service: str, endpoint: str) -> frozenset[str]:
        """Return the ids of the tasks that pass `only-if`. Raises Undecided."""
        with self._lock:
            answers = self._checked.get((service, endpoint))
            if answers is None or None in answers.values():
                raise NotChecked(endpoint)
            return frozenset(task for task, passes in answers.items() if passes)

    def _run(self) -> None:
        while not self._stopped.wait(EVERY_SECONDS):
            self.look()

    def look(self) -> None:
        """Ask every instance that is not being asked."""
        post = self._post
        if post is None:
            return
        known, self._questions = self._questions, {}
        checked = {}
        for service, view in self._views().items():
            if not any(spec.role or spec.only_if for spec in view.service.endpoints):
                continue
            basis = (
                view.service,
                view.configs,
                view.launch_settings,
                view.admission_policy,
                view.pods,
            )
            before = known.get(service)
            asked = before[1] if before and before[0] == basis else _questions(service, view)
            self._questions[service] = basis, asked
            for name in (spec.name for spec in view.service.endpoints if spec.only_if):
                checked[service, name] = [each.task_id for each in asked if each.endpoint == name]
        with self._lock:
            last = self._checked
            self._checked = {
                key: {task: last[key].get(task, False) if key in last else None for task in tasks}
                for key, tasks in checked.items()
            }
        if questions := [each for _, asked in self._questions.values() for each in asked]:
            self._trust(self._trusted())
            self._ask_all(questions, post)

    def _trust(self, roots: str) -> None:
        self._roots = roots  # the scheduler replaces its own authority from time to time

    def _ask_all(self, questions: Iterable[Question], post: Callable[[RoleAnswered], None]) -> None:
        keys = {(each.service, each.endpoint, each.instance): each for each in questions}
        with self._lock:
            fresh = keys.keys() - self._asked
            self._asked |= fresh
        for key in fresh:
            if not self._stopped.is_set():
                self._threads.submit(self._ask, keys[key], post)

    def _ask(self, question: Question, post: Callable[[RoleAnswered], None]) -> None:
        leads = None
        try:
            leads = self.answer(question)
        except Exception:  # otherwise it would stay hidden in the thread's future
            log.exception("asking an instance for its role failed", instance=question.instance)
        answer = RoleAnswer(question.instance, question.task_id, leads, question.ready)
        with self._lock:
            checked = self._checked.get((question.service, question.endpoint))
            if checked is not None:
                checked[question.task_id] = bool(leads)
        try:
            if checked is None:
                post(RoleAnswered(question.service, question.endpoint, answer))
        except Exception:  # or the instance would never be asked again
            log.exception("the answer about a role was lost", instance=question.instance)
        with self._lock:
            self._asked.discard((question.service, question.endpoint, question.instance))

    def answer(self, question: Question) -> bool | None:
        """Return whether the instance leads; None if it does not answer."""
        if question.check.command:
            return self._run_command(question)
        template, known = Template(question.check.url), question.variables
        url = template.safe_substitute(
            {
                name: url_host(known[name]) if name.endswith("_IP") else known[name]
                for name in template.get_identifiers()
                if name in known
            }
        )
        try:
            said = ask(self._session(self._roots), "GET", url, ANSWER_SECONDS)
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
    return bool(role.command) and not view.admission_policy.allows(
        SchedulerCommand(Key.ROLE, role.command)
    )


def _questions(service: str, view: View) -> list[Question]:
    """Return a question for each instance of each endpoint whose check may be asked."""
    facts = address_variables(view.service, view.pods, view.domains)
    names, found = sorted(facts), []
    for spec in view.service.endpoints:
        check = RoleCheck(spec.only_if) if spec.only_if else spec.role
        if check is None or waits_for_permission(view, check):
            continue
        for name, task in listening_tasks(view.service, view.pods, spec).items():
            its = {each: facts[each] for each in _beginning_with(f"{env_name(name)}_", names)}
            variables = ChainMap(
                {**variables_of_instance(its, name, POD), POD_INSTANCE: name}, facts
            )
            about = (service, spec.name, name, task.id, _ready(view, name, task))
            found.append(Question(*about, check, variables, view.admission_policy))
    return found


def _beginning_with(prefix: str, sorted_names: Sequence[str]) -> Sequence[str]:
    first = bisect_left(sorted_names, prefix)
    end = bisect_right(sorted_names, prefix, key=lambda name: name[: len(prefix)])
    return sorted_names[first:end]


def _ready(view: View, instance: str, task: Task) -> bool | None:
    if not task.ready or task.stop_cause is not None:
        return False
    launched = view.spec_at_launch(view.pods[instance], task).tasks
    checked = any(each.name == task.name and each.readiness_check for each in launched)
    return True if checked else None


class _Trusting(HTTPAdapter):
    """Also trusts the authorities whose certificates are given in PEM form."""

    def __init__(self, trusted: str) -> None:
        private_authorities.accept()
        self._context = ssl.create_default_context()
        if trusted:
            self._context.load_verify_locations(cadata=trusted)
        self._read: set[tuple[str | None, str | None]] = {(None, None)}
        self._reading = threading.Lock()
        super().__init__(pool_maxsize=AT_ONCE)

    def init_poolmanager(self, *args: Any, **more: Any) -> None:
        super().init_poolmanager(*args, ssl_context=self._context, **more)

    def cert_verify(self, conn: Any, url: str, verify: Any, cert: Any) -> None:
        """Read the authorities of the machine once. urllib3 would do it for each connection, which
        takes 30 ms, and servers such as Patroni close theirs after each answer."""
        with self._reading:
            super().cert_verify(conn, url, verify, cert)  # type: ignore[no-untyped-call]
            places = conn.ca_certs, conn.ca_cert_dir
            if places not in self._read:
                self._context.load_verify_locations(*places)
                self._read.add(places)
            conn.ca_certs = conn.ca_cert_dir = None
