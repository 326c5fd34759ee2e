"""The present core on captured records, with a master that repeats what the real one said."""

import itertools
import json
from dataclasses import replace

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.framework.config import Framework, framework_of
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.daemon.settings import read_settings
from holdfast.mesos.parse import parse_offers, parse_task_status
from holdfast.service.load import load
from holdfast.state.format import SCHEMA_PATH, read_schema
from holdfast.upgrade.migration import plan_upgrade
from tests.collecting import some
from tests.commands import command_for
from tests.made_up_master import step_with_echo
from tests.unit.core.world import MASTER, SETTINGS


def upgraded(capture):
    """Return the records as the present scheduler has them after its start."""
    schema = read_schema(capture.nodes[SCHEMA_PATH], f"of {capture}")
    if schema.is_current:
        return capture.records
    return plan_upgrade(schema, capture.records, {}).records


def _to_each_role(offers):
    """Mesos offers what is free to one role after the other; a capture may have ended before."""

    def free(offer):
        return tuple(each for each in offer.resources if each.role is None)

    had = {(offer.agent_id, offer.role) for offer in offers if free(offer)}
    missing = {
        (offer.agent_id, role): replace(offer, role=role, resources=free(offer))
        for offer in offers
        for role in sorted({each.role for each in offers})
        if free(offer) and (offer.agent_id, role) not in had
    }
    return [*offers, *missing.values()]


class Reopened:
    """The scheduler is started as the release was. `effects` has all that it has done since."""

    def __init__(self, capture, records):
        self.now, self.effects, self.records = capture.about["at"], [], dict(records)
        events = capture.json("events")
        updates = (parse_task_status(e["update"]["status"]) for e in events if "update" in e)
        self._statuses = {status.task_id: status for status in some(updates, "statuses")}
        offers = (offer for e in events if "offers" in e for offer in parse_offers(e))
        self._offers = _to_each_role(some(offers, "offers"))
        self._numbers = itertools.count()

        address, zookeeper = (
            json.loads(capture.nodes["epoch"])["leader"],
            capture.about["zookeeper"],
        )
        framework, start = Framework("data", "root", "data-principal", zookeeper), None
        if capture.kind == "single":
            variables = {"FRAMEWORK_ZOOKEEPER": zookeeper}
            spec = read_settings(variables).applied_to(load(capture.folder / "svc.yml", variables))
            framework, start = framework_of(spec), SchedulerStart(address, spec, since=self.now)
        self.core = FrameworkScheduler(
            records, framework, SETTINGS, self._new_id, self.now, scheduler=address, start=start
        )
        self._step(ev.Subscribed(capture.json("framework-info")["id"]["value"], MASTER))
        self.run(10)

    @property
    def services(self):
        return self.core.view(self.now).services

    def run(self, seconds):
        """Let time pass in ten steps, each with all offers again."""
        for _ in range(10):
            self.now += seconds / 10
            for offer in self._offers:
                self._step(ev.OffersReceived((replace(offer, id=self._new_id()),)))

    def command(self, service, verb, target, **more):
        self._step(command_for(verb, target, id=self._new_id(), service=service, **more))
        self.run(10)

    def of(self, kind):
        return [effect for effect in self.effects if isinstance(effect, kind)]

    def _new_id(self):
        return f"{next(self._numbers):032x}"

    def _status(self, task_id, agent_id):
        """Return the real status; for a task that never was, that of one which Mesos forgot."""
        unknown = next(each for each in self._statuses.values() if each.state == "TASK_UNKNOWN")
        return self._statuses.get(task_id) or replace(unknown, task_id=task_id, agent_id=agent_id)

    def _step(self, *events):
        effects = step_with_echo(self.core, events, self.now)
        self.effects += effects
        answers = []
        for effect in effects:
            match effect:
                case ef.Write(path, None):
                    self.records.pop(path, None)
                case ef.Write(path, data):
                    self.records[path] = data
                case ef.Reconcile(()):
                    answers += [s for s in self._statuses.values() if s.state != "TASK_UNKNOWN"]
                case ef.Reconcile(tasks):
                    answers += [self._status(*task) for task in tasks]
        if answers:
            self._step(*map(ev.StatusReceived, answers))
