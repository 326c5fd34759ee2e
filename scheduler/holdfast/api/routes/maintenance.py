"""Routes for planned maintenance."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Annotated, NotRequired, TypedDict

from fastapi import HTTPException, Query, Response

from holdfast.api.answers import Example, as_json, commanded, documented, new_router, ok
from holdfast.api.context import Context, Current, answered
from holdfast.api.routes import drain_order
from holdfast.api.routes.drain_order import told_of
from holdfast.api.routes.hosts import (
    CATCH_UP_SECONDS,
    checked_views,
    confirmed_views,
    misspelt,
    need_host,
)
from holdfast.api.server.parameters import in_path
from holdfast.core import operator_commands as cmd
from holdfast.core.conditions.blocked_stops import pending_maintenance_stops
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.scheduler import of_scheduler
from holdfast.core.disruption.outage import Outage
from holdfast.core.progress.evacuations import evacuation_progress, moves_using_host
from holdfast.core.progress.last_copy import last_copies
from holdfast.core.progress.storage_hosts import storage_host_warnings
from holdfast.core.view import View
from holdfast.service.hostnames import hostname_warning
from holdfast.service.instance_names import type_of

router = new_router("maintenance")


class CordonBody(TypedDict):
    """A host in maintenance since `since`; `running` are the pod instances that are not stopped
    yet, or are being copied from or to it. `waiting` says why.
    """

    host: Annotated[str, Example("10.0.0.7")]
    since: Annotated[float, Example(1700000000.0)]
    pods: Annotated[list[str], Example(["hello-0"])]
    running: Annotated[list[str], Example([])]
    waiting: Annotated[list[str], Example([])]


class WindowBody(TypedDict):
    """Our answer to a window of Mesos' maintenance schedule (seconds since the epoch)."""

    host: Annotated[str, Example("10.0.0.9")]
    agent: Annotated[str, Example("5d8b-S3")]
    start: Annotated[float, Example(1700003600.0)]
    end: Annotated[float | None, Example(1700007200.0)]
    accepted: Annotated[bool, Example(True)]
    reason: Annotated[str, Example("")]


class DrainedBody(TypedDict):
    """A host that Mesos drained, and the pod instances that wait there until the host is back."""

    host: Annotated[str, Example("10.0.0.8")]
    pods: Annotated[list[str], Example(["hello-1"])]


class EvacuationBody(TypedDict):
    """A host that is emptied by moves since `since`. `pods` are still there, and `failed` says why
    some of them do not move. It is empty when it `waits_for` nothing.
    """

    host: Annotated[str, Example("10.0.0.6")]
    since: Annotated[float, Example(1700000000.0)]
    pods: Annotated[list[str], Example(["hello-2"])]
    failed: Annotated[list[str], Example([])]
    waits_for: Annotated[list[str], Example(["hello-2 has not left 10.0.0.6 yet"])]


class MaintenanceBody(TypedDict):
    hosts: list[CordonBody]
    evacuations: list[EvacuationBody]
    windows: list[WindowBody]
    drained: list[DrainedBody]


class OutageBody(TypedDict):
    """What clients would notice. `code` is `last-instance`, `majority`, `copies` or `leader`."""

    code: Annotated[str, Example("last-instance")]
    service_down: Annotated[bool, Example(True)]
    text: Annotated[str, Example("no instance of hello would serve")]


Misspelt = Annotated[
    dict[str, str], Example({"10.0.0.99": "There is no host '10.0.0.99'. Did you mean '10.0.0.9'?"})
]


class MaintenanceCheckBody(TypedDict):
    """`safe` is true if all `hosts` can be taken down together now, with `pods`; if not, `problems`
    says why.

    `unasked` has those of `pods` whose disruption check was not run. `unready` run elsewhere,
    but no longer pass their readiness check. `service_down` is true if clients would not be served
    meanwhile, which can be so although it is `safe`. `misspelt` has the hosts that neither Mesos
    nor the records know: nothing is known of the machines that you meant. Those of `pods` that are
    `replicated` have their volumes in a storage, and `storage` names the hosts that are part of it.
    `last_copies` describes the unused volumes for whose sake the hosts must come back.
    `hostname_warnings` are for those of `pods` that would get another host name by a move.
    """

    hosts: Annotated[list[str], Example(["10.0.0.9"])]
    safe: Annotated[bool, Example(False)]
    pods: Annotated[list[str], Example(["hello-1"])]
    down: Annotated[list[str], Example(["hello-0"])]
    problems: Annotated[
        list[str],
        Example(
            [
                "at most 1 of hello may be down at a time (max-unavailable); hello-0 is already "
                "down or stopping, and hello-1 would go down"
            ]
        ),
    ]
    unknown: Annotated[list[str], Example([])]
    unasked: Annotated[list[str], Example([])]
    unready: Annotated[list[str], Example([])]
    service_down: Annotated[bool, Example(True)]
    outages: list[OutageBody]
    replicated: NotRequired[list[str]]
    storage: NotRequired[list[str]]
    last_copies: NotRequired[list[str]]
    hostname_warnings: NotRequired[list[str]]
    misspelt: NotRequired[Misspelt]


class BatchBody(TypedDict):
    hosts: list[str]
    pods: list[str]


class MaintenancePlanBody(TypedDict):
    """Batches of hosts to service one after the other. `never` has hosts that cannot be serviced
    within the disruption budget, and why. `misspelt` hosts are unknown, and in no batch.
    `replicated` and `storage` are as in a check.
    """

    batches: Annotated[
        list[BatchBody],
        Example(
            [
                {"hosts": ["10.0.0.7"], "pods": ["hello-0"]},
                {"hosts": ["10.0.0.9"], "pods": ["hello-1"]},
            ]
        ),
    ]
    waits_for: Annotated[list[str], Example([])]
    never: Annotated[dict[str, str], Example({})]
    replicated: NotRequired[list[str]]
    storage: NotRequired[list[str]]
    misspelt: NotRequired[Misspelt]


HostName = Annotated[str, in_path("A host, as in `agent` of pods.", "10.0.0.7")]
AnyHost = Annotated[bool, Query(description="Also accept a host that Mesos does not know.")]
Hosts = Annotated[
    str | None,
    Query(
        description="Hosts, separated by commas, with the names in `agent` of pods.",
        examples=["10.0.0.9"],
    ),
]


_BLIND = (
    ConditionCode.MESOS_DISCONNECTED,
    ConditionCode.ZOOKEEPER_LOST,
    ConditionCode.SCHEDULER_STALLED,
)


@router.get("/maintenance", responses={200: ok(MaintenanceBody)})
async def show_maintenance(context: Current) -> Response:
    """List the hosts in maintenance, and our answers to the maintenance schedule of Mesos."""
    return as_json(maintenance_body(context.views))


@router.get("/maintenance/check", responses=documented(ok(MaintenanceCheckBody), 400))
async def check_maintenance(context: Current, hosts: Hosts = None) -> Response:
    """Check whether these hosts can be taken down together now. Changes nothing."""
    names = host_names(hosts)
    views, confirmed = await confirmed_views(context)
    body = check_body(views, names)
    if why := why_blind(context, confirmed):
        body["safe"] = False
        body["problems"].append(f"it is not known which instances serve ({why}): `holdfast status`")
    for name, view in views.items():
        for id_, last in last_copies(view).items():
            if last.blocked_host in names and id_ not in view.destroy_intents:
                text = f"volume {id_} is on {last.blocked_host}. {last}"
                body.setdefault("last_copies", []).append(told_of(name, text))
    if warnings := list(_hostname_warnings(views, names)):
        body["hostname_warnings"] = warnings
    if wrong := await misspelt(context, names):
        body["misspelt"] = wrong
    return as_json({**body, **_of_storages(context.views, names)})


def _hostname_warnings(views: Mapping[str, View], hosts: list[str]) -> Iterator[str]:
    for service, view in views.items():
        for name, pod in sorted(view.pods.items()):
            host = pod.reservation.hostname if pod.reservation else ""
            if host in hosts and (warning := hostname_warning(view.service, name, host)):
                yield told_of(service, warning)


@router.get("/maintenance/plan", responses=documented(ok(MaintenancePlanBody), 400))
async def plan_maintenance(context: Current, hosts: Hosts = None) -> Response:
    """Propose a safe order to service these hosts. Changes nothing."""
    names = host_names(hosts)
    wrong = await misspelt(context, names)
    known = (host for host in names if host not in wrong)
    body = plan_body(drain_order.order(await checked_views(context), known))
    if wrong:
        body["misspelt"] = wrong
    return as_json({**body, **_of_storages(context.views, names)})


def _of_storages(views: Mapping[str, View], hosts: list[str]) -> dict[str, list[str]]:
    """Return the keys `replicated` and `storage`, unless they are empty."""
    replicated = [
        told_of(service, name)
        for service, view in views.items()
        for name, pod in sorted(view.pods.items())
        if pod.data_outlives_agent and pod.reservation and pod.reservation.hostname in hosts
    ]
    found = {"replicated": replicated, "storage": storage_notes(views.values(), hosts)}
    return {key: texts for key, texts in found.items() if texts}


def storage_notes(views: Iterable[View], hosts: list[str]) -> list[str]:
    """Return a sentence for each host that has copies of a storage, which services may share."""
    return list(
        dict.fromkeys(text for view in views for _, text in storage_host_warnings(view, hosts))
    )


_COMMAND = commanded(
    "Stored; it will be done", "10.0.0.7 is in maintenance: hello-0 will be stopped", 400, 404
)


async def run_in_all(context: Context, command: cmd.Command, warning: str = "") -> Response:
    """Send the command to every service. It succeeds if one of them carries it out."""
    futures = {name: context.send(command, name) for name in context.views}
    answers = {
        name: await answered(future, " ".join(command.journal_subject()), context.answer_seconds)
        for name, future in futures.items()
    }
    if not answers:
        return as_json({"message": "there is no service here; nothing was changed"}, 404)
    texts = (told_of(name, answer.body["message"]) for name, answer in answers.items())
    codes = [answer.status for answer in answers.values()]
    return as_json(
        {"message": "\n".join(filter(None, (*texts, warning)))}, 200 if 200 in codes else codes[0]
    )


@router.post("/maintenance/{host}/start", responses=_COMMAND)
async def start_maintenance(context: Current, host: HostName, force: AnyHost = False) -> Response:
    """Stop all pod instances on the host, as `max-unavailable` allows, and start none there."""
    warning = "" if force else await need_host(context, host)
    return await run_in_all(context, cmd.StartMaintenance(host), warning)


@router.post("/maintenance/{host}/end", responses=_COMMAND)
async def end_maintenance(context: Current, host: HostName) -> Response:
    """Use the host again: its stopped pod instances start there, with their volumes.

    If it is being emptied, the moves that have not switched are cancelled.
    """
    return await run_in_all(context, cmd.EndMaintenance(host))


def host_names(hosts: str | None) -> list[str]:
    """Return the hosts of a query, each once. Raises HTTPException if there are none."""
    names = [name.strip() for name in (hosts or "").split(",") if name.strip()]
    if not names:
        raise HTTPException(400, "Name the hosts: ?hosts=10.0.0.7,10.0.0.8. Nothing was changed.")
    return list(dict.fromkeys(names))


def maintenance_body(views: Mapping[str, View]) -> MaintenanceBody:
    """Return the body; pod instances are told after the name of their service."""
    hosts: dict[str, CordonBody] = {}
    drained: dict[str, list[str]] = defaultdict(list)
    for name, view in views.items():
        on_host: dict[str, list[str]] = defaultdict(list)
        running = set()
        for pod in view.pods.values():
            if pod.reservation is not None:
                told = told_of(name, pod.name)
                on_host[pod.reservation.hostname].append(told)
                running |= {told} if any(not task.dead for task in pod.tasks) else set()
                if pod.drained:
                    drained[pod.reservation.hostname].append(told)
        for host, cordon in view.maintenance.cordons.items():
            there = sorted(on_host[host])
            known = hosts.setdefault(
                host, {"host": host, "since": cordon.at, "pods": [], "running": [], "waiting": []}
            )
            known["since"] = min(known["since"], cordon.at)
            known["pods"] += there
            known["running"] += [pod for pod in there if pod in running]
            for copied, text in moves_using_host(view, host):
                known["running"] = [*dict.fromkeys((*known["running"], told_of(name, copied)))]
                known["waiting"].append(told_of(name, text))
        for waits, (host, why) in sorted(pending_maintenance_stops(view).items()):
            hosts[host]["waiting"].append(told_of(name, f"{waits}: {why}"))
    windows: list[WindowBody] = [
        {
            "host": answer.hostname,
            "agent": agent_id,
            "start": answer.window.start,
            "end": answer.window.end,
            "accepted": not answer.refusal,
            "reason": told_of(name, answer.refusal),
        }
        for name, view in views.items()
        for agent_id, answer in sorted(view.maintenance.inverse_offer_answers.items())
    ]
    return {
        "hosts": [hosts[host] for host in sorted(hosts)],
        "evacuations": _evacuations(views),
        "windows": sorted(windows, key=lambda window: window["start"]),
        "drained": [{"host": host, "pods": sorted(drained[host])} for host in sorted(drained)],
    }


def _evacuations(views: Mapping[str, View]) -> list[EvacuationBody]:
    bodies: list[EvacuationBody] = []
    for host in sorted({host for view in views.values() for host in view.evacuations}):
        found = [(name, evacuation_progress(view, host)) for name, view in views.items()]
        orders = (view.evacuations[host] for view in views.values() if host in view.evacuations)
        bodies.append(
            {
                "host": host,
                "since": min(each.at for each in orders),
                "pods": [
                    told_of(name, pod) for name, its in found for pod in its.remaining_instances
                ],
                "failed": [
                    told_of(name, f"{pod} stays: {why}")
                    for name, its in found
                    for pod, why in its.stuck_instances.items()
                ],
                "waits_for": [
                    told_of(name, text) for name, its in found for text in its.wait_reasons
                ],
            }
        )
    return bodies


def why_blind(context: Context, confirmed: bool) -> str:
    """Return why the records may be out of date, mostly the code of a condition; otherwise ""."""
    views = list(context.views.values())
    vitals = context.vitals()
    own = of_scheduler(views, all(view.connected for view in views), vitals)
    codes = [each.code for each in own if each.code in _BLIND]
    codes += (ConditionCode.TASKS_UNCONFIRMED for view in views if view.mesos_link.awaits_master)
    if codes:
        return str(codes[0])
    if vitals.has_lagged_for(CATCH_UP_SECONDS):
        return "the scheduler is behind"
    return "" if confirmed else "the Mesos master has not confirmed it"


def check_body(views: Mapping[str, View], hosts: list[str]) -> MaintenanceCheckBody:
    """Return whether the hosts can be taken down for all of these services together."""
    found = {name: drain_order.check(view, hosts) for name, view in views.items()}

    def told(texts: Callable[[drain_order.Check], Iterable[str]]) -> list[str]:
        return [told_of(name, text) for name, check in found.items() for text in texts(check)]

    outages = outage_bodies({name: check.outages for name, check in found.items()})
    return {
        "hosts": hosts,
        "safe": not any(check.problems for check in found.values()),
        "pods": told(lambda check: check.pods),
        "down": told(lambda check: check.down),
        "problems": told(lambda check: check.problems),
        "unknown": [h for h in hosts if all(h in check.unknown for check in found.values())],
        "unasked": [
            told_of(name, pod)
            for name, check in found.items()
            for pod in check.pods
            if views[name].service.pod(type_of(pod)).disruption_check
        ],
        "unready": told(lambda check: check.unready),
        "service_down": any(each["service_down"] for each in outages),
        "outages": outages,
    }


def outage_bodies(by_service: Mapping[str, Iterable[Outage]]) -> list[OutageBody]:
    return [
        {"code": one.code.value, "service_down": one.service_down, "text": told_of(name, one.text)}
        for name, outages in by_service.items()
        for one in outages
    ]


def plan_body(found: drain_order.Order) -> MaintenancePlanBody:
    return {
        "batches": [{"hosts": list(b.hosts), "pods": list(b.pods)} for b in found.batches],
        "waits_for": list(found.waits_for),
        "never": dict(found.never),
    }
