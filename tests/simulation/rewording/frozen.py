"""Lets the present core decide on the records that a release stored."""

import itertools
from dataclasses import asdict

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.framework.config import Framework
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.records.load import stored_target
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.mesos.messages import MasterInfo, TaskState, TaskStatus
from holdfast.mesos.parse import parse_offers, parse_task_status
from holdfast.service.hosted import split_path
from holdfast.upgrade.formats import converted
from tests.commands import status_of
from tests.made_up_master import step_with_echo
from tests.releases.captured import Capture
from tests.simulation.rewording.simulated import without_words
from tests.unit.core.world import SETTINGS
from tests.unit.notify.told import alerts

HOUR = 3600.0


def _scheduler(capture, records):
    info, now = capture.json("framework-info"), capture.about["at"]
    framework = Framework(info["name"], info["user"], info.get("principal", ""), "zk")
    start = None
    if capture.kind == "single":
        own = {split_path(path)[1]: data for path, data in records.items() if split_path(path)[0]}
        start = SchedulerStart("later", stored_target(own), since=now)
    ids = (f"id{number}" for number in itertools.count())
    return FrameworkScheduler(
        records, framework, SETTINGS, lambda: next(ids), now, scheduler="later", start=start
    )


def _event(event):
    match event["type"]:
        case "SUBSCRIBED":
            master = MasterInfo("master", "http://master:5050", "1.11.0")
            return ev.Subscribed(event["subscribed"]["framework_id"]["value"], master)
        case "UPDATE":
            return ev.StatusReceived(parse_task_status(event["update"]["status"]))
        case "OFFERS":
            return ev.OffersReceived(parse_offers(event))
    return ev.Tick()


def _steps(capture, scheduler):
    """Yield what happens, each with the seconds until then: what Mesos really told the next
    scheduler, an hour of silence, the loss of the drained agent, and commands."""
    for event in capture.json("events"):
        yield _event(event), 0.1
    yield from [(ev.Tick(), HOUR / 10)] * 10
    for service, view in scheduler.view(capture.about["at"]).services.items():
        for pod in view.pods.values():
            if pod.type == "ring" and not pod.has_live_tasks:
                agent = pod.reservation.agent_id
                yield ev.AgentFailed(agent), 1.0
                for task in pod.tasks:
                    yield ev.StatusReceived(TaskStatus(task.id, TaskState.UNREACHABLE, agent)), 1.0
        yield from [(ev.Tick(), HOUR / 10)] * 10
        for left in view.retired.values():
            for volume in left.reservation.volumes:
                restore = od.RestoreVolume(volume.id, id=volume.id, service=service)
                yield restore, 1.0
    yield from [(ev.Tick(), 10.0)] * 3


def _decision(effect):
    match effect:
        case ef.Write(path, data):
            return ["Write", path, without_words(data)]
        case ef.Reply():
            return ["Reply", status_of(effect)]
    return [type(effect).__name__, without_words(asdict(effect))]


def decide(name, rewrite):
    """Return the decisions on a capture, such as "0.2.0-single", once `rewrite` has had its
    records; and the instances that are waited for at the end because their agent was drained."""
    capture = Capture(*name.split("-"))
    records = rewrite(converted(capture.records, capture.about["format"]))
    scheduler, now, decisions = _scheduler(capture, records), capture.about["at"], []
    for event, seconds in _steps(capture, scheduler):
        now += seconds
        effects = step_with_echo(scheduler, [event], now)
        decisions += [repr(_decision(each)) for each in effects if not isinstance(each, ef.Log)]
        decisions.append(repr(sorted(alerts(scheduler.view(now)).items())))
    views = scheduler.view(now).services.values()
    drained = [
        pod for view in views for pod, v in view.recovery_decisions.items() if v.cause == "drained"
    ]
    return {"calls": decisions, "drained": drained}
