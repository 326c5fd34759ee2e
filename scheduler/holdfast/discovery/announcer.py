"""Runs the `on-change` commands of endpoints, which tell other systems where the instances are."""

import json
import subprocess
import threading
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import structlog

from holdfast.core.conditions.vitals import BackgroundFailure
from holdfast.core.view import View
from holdfast.discovery.basis import Basis, basis_of
from holdfast.discovery.instances import serving
from holdfast.discovery.leader_watch import Leaders, Undecided
from holdfast.engine import command
from holdfast.mesos.backoff import Backoff
from holdfast.pace import Pace
from holdfast.service.admission.commands import Key, SchedulerCommand
from holdfast.service.admission.policy import Policy
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.redact import without_logins

EVERY_SECONDS = 1.0
PACE = Pace(share=0.05, longest=5.0)
ANSWER_SECONDS = 30.0
RETRY_SECONDS = 2.0
MOST_RETRY_SECONDS = 60.0
AT_ONCE = 4
MOST_OF_OUTPUT = 500

log = structlog.get_logger("holdfast.discovery")


@dataclass
class _Told:
    """The state of one command. `addresses` was told last, with success; None at first.
    They were last listed from `basis`. `failing` is by the steady clock."""

    patience: Backoff
    addresses: Mapping[str, str] | None = None
    basis: Basis | None = None
    running: bool = False
    not_before: float = 0.0
    failing: BackgroundFailure | None = None


def _command(spec: EndpointSpec) -> SchedulerCommand:
    return SchedulerCommand(Key.ON_CHANGE, spec.on_change)


class Announcer:
    """Tells each new list of addresses, one after the other. The latest list is told in the end."""

    def __init__(self, views: Callable[[], Mapping[str, View]], leaders: Leaders) -> None:
        self._views = views
        self._leaders = leaders
        self._told: dict[tuple[str, str, str], _Told] = {}
        self._stopped = threading.Event()
        self._threads = ThreadPoolExecutor(AT_ONCE, thread_name_prefix="announcer")

    def start(self) -> None:
        threading.Thread(target=self._run, name="announcer", daemon=True).start()

    def stop(self) -> None:
        """Tell nothing any more, and kill running commands."""
        self._stopped.set()
        self._threads.shutdown(wait=False, cancel_futures=True)

    def failing(self, now: float) -> dict[tuple[str, str], BackgroundFailure]:
        """Return by service and endpoint the commands that fail; safe from any thread."""
        ahead = now - time.monotonic()
        return {
            (service, endpoint): BackgroundFailure(failing.since + ahead, failing.why)
            for (service, endpoint, _), told in self._told.items()
            if (failing := told.failing) is not None
        }

    def _run(self) -> None:
        rest = 0.0
        while not self._stopped.wait(max(EVERY_SECONDS, rest)):
            rest = PACE.run(self.look)

    def look(self) -> None:
        """Run the commands of endpoints whose list has changed."""
        known, kept = self._told, {}
        for service, view in self._views().items():
            for spec in view.service.endpoints:
                if not spec.on_change or not view.admission_policy.allows(_command(spec)):
                    continue
                key = service, spec.name, spec.on_change
                told = known.get(key) or _Told(Backoff(RETRY_SECONDS, MOST_RETRY_SECONDS))
                kept[key] = told
                if told.running or time.monotonic() < told.not_before:
                    continue
                basis = basis_of([view], self._leaders)
                if basis == told.basis and not told.failing:
                    continue
                try:
                    found = serving(view, spec.name, basis)
                except Undecided:
                    continue
                told.basis = basis
                addresses = {each.instance: each.address for each in found if each.address}
                if (addresses != told.addresses or told.failing) and not self._stopped.is_set():
                    told.running = True
                    self._threads.submit(
                        self._tell, service, view.admission_policy, spec, addresses, told
                    )
        self._told = kept

    def _tell(
        self,
        service: str,
        policy: Policy,
        spec: EndpointSpec,
        addresses: Mapping[str, str],
        told: _Told,
    ) -> None:
        failure = self._failure(service, policy, spec, addresses)
        if failure:
            since = told.failing.since if told.failing else time.monotonic()
            told.failing = BackgroundFailure(since, failure)
            wait = told.patience.next()
            told.not_before = time.monotonic() + wait
            log.warning(
                "the command on-change of an endpoint failed; it runs again",
                **{"service": service, "endpoint": spec.name, "why": failure, "in": round(wait)},
            )
        else:
            told.patience.reset()
            told.addresses, told.failing = addresses, None
            log.info("told the addresses of an endpoint", service=service, endpoint=spec.name)
        told.running = False

    def _failure(
        self, service: str, policy: Policy, spec: EndpointSpec, addresses: Mapping[str, str]
    ) -> str:
        """Run the command, and return why it failed; "" if it did not."""
        variables = {
            "FRAMEWORK_NAME": service,
            "ENDPOINT": spec.name,
            "ADDRESSES": ",".join(addresses.values()),
        }
        body = {"service": service, "endpoint": spec.name, "addresses": dict(addresses)}
        asked = json.dumps(body).encode()
        try:
            ended = command.run(
                _command(spec),
                policy,
                variables,
                self._stopped,
                ANSWER_SECONDS,
                asked,
                detect_leftovers=True,
            )
        except (OSError, ValueError, subprocess.SubprocessError) as error:
            return f"it cannot run: {error}"
        if ended.left_running:
            log.warning(
                "what on-change left in the background was killed; start it by systemd, or as a"
                " daemon",
                service=service,
                endpoint=spec.name,
            )
        if ended.killed is None and ended.code == 0:
            return ""
        output = without_logins(ended.output.decode(errors="replace")).strip()[-MOST_OF_OUTPUT:]
        return f"{ended.killed or f'exit code {ended.code}'}: {output}"
