"""Parses JSON of the v1 scheduler API into `holdfast.mesos.messages`.

Plain functions without reflection, because an event can contain thousands of offers. All raise
ParseError if the message lacks a field that the API guarantees.
"""

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from sys import intern
from types import MappingProxyType
from typing import Any

import orjson

from holdfast.mesos.messages import (
    NEW_KEY,
    RESOURCE_ID,
    DiskSource,
    InverseOffer,
    Json,
    MasterInfo,
    Offer,
    OperationStatus,
    Resource,
    TaskState,
    TaskStatus,
    Unavailability,
)
from holdfast.mesos.scalars import scalar_text
from holdfast.mesos.status_signs import signs_of
from holdfast.netloc import netloc
from holdfast.printable import printable
from holdfast_executor.contract.encryption import volume_path

_NO_LABELS: Mapping[str, str] = MappingProxyType({})
NANOSECONDS = 1_000_000_000
_DESTROY_FAILED = re.compile(r"Abnormal executor termination: (?!unknown container)")
"""Mesos has no reason code for it (slave.cpp, sendExecutorTerminatedStatusUpdate). A container is
unknown after a reboot, which leaves nothing of it."""
_SHOWN = ("source", "reason", "timestamp", "healthy", "check_status", "container_status")
"""Fields of a task status that are shown to users, besides the ids of the task and its agent."""
_FETCH_ENDED = re.compile("Failed to fetch all URIs .* terminated with signal Killed")
"""Agents kill an executor that does not register in time, even while it still fetches files."""
_NO_FOLDER = re.compile(
    "(?P<what>Failed to create executor directory) '(?P<folder>[^']*)': (?P<why>.*)", re.DOTALL
)
_MALFORMED = (KeyError, TypeError, ValueError, IndexError, AttributeError)


class ParseError(ValueError):
    """A message of the master does not have the documented form of the v1 API."""


def parse_offers(event: Json) -> tuple[Offer, ...]:
    """Return the offers of an OFFERS event."""
    try:
        return tuple([_offer(offer) for offer in event["offers"].get("offers", ())])
    except _MALFORMED as error:
        raise _malformed("OFFERS event", error) from error


def parse_inverse_offers(event: Json) -> tuple[InverseOffer, ...]:
    """Return the inverse offers of an INVERSE_OFFERS event, without those that name no agent."""
    try:
        offers = event["inverse_offers"].get("inverse_offers", ())
        return tuple([_inverse_offer(offer) for offer in offers if "agent_id" in offer])
    except _MALFORMED as error:
        raise _malformed("INVERSE_OFFERS event", error) from error


def parse_offer(message: Json) -> Offer:
    """Parse a mesos.v1.Offer."""
    try:
        return _offer(message)
    except _MALFORMED as error:
        raise _malformed("offer", error) from error


def parse_resource(message: Json) -> Resource:
    """Parse a mesos.v1.Resource, in the reservation-refinement format or the older one."""
    try:
        return _resource(message)
    except _MALFORMED as error:
        raise _malformed("resource", error) from error


def parse_version(text: str) -> tuple[int, ...]:
    """Return (1, 11, 0) for `1.11.0-dev`, and nothing for what is no version."""
    found = re.match(r"\d+(\.\d+)*", text)
    return tuple(map(int, found[0].split("."))) if found else ()


def parse_task_status(message: Json) -> TaskStatus:
    """Parse a mesos.v1.TaskStatus from an UPDATE event."""
    try:
        check = message.get("check_status")
        text = printable(message.get("message", ""))
        labels = message.get("labels", {}).get("labels", ())
        return TaskStatus(
            task_id=message["task_id"]["value"],
            state=TaskState(message["state"]),
            agent_id=_value(message.get("agent_id")),
            executor_id=_value(message.get("executor_id")),
            uuid=message.get("uuid"),
            message=_readable(text),
            reason=message.get("reason", ""),
            source=message.get("source", ""),
            has_check=check is not None,
            check_exit_code=check.get("command", {}).get("exit_code") if check else None,
            healthy=message.get("healthy"),
            timestamp=float(message.get("timestamp", 0.0)),
            container_ip=_container_ip(message),
            raw={key: message[key] for key in _SHOWN if key in message},
            destroy_failed=message.get("source") == "SOURCE_AGENT"
            and _DESTROY_FAILED.search(message.get("message", "")) is not None,
            signs=signs_of(
                text,
                [(label["key"], label.get("value", "")) for label in labels],
                message.get("reason", ""),
                _limited_mb(message),
                _limited_volumes(message),
            ),
        )
    except _MALFORMED as error:
        raise _malformed("task status", error) from error


def _limited_mb(status: Json) -> int:
    resources = status.get("limitation", {}).get("resources", ())
    return int(sum(each["scalar"]["value"] for each in resources if each["name"] == "mem"))


def _limited_volumes(status: Json) -> tuple[str, ...]:
    """Return the paths of the volumes that were larger than the agent allows."""
    disks = (each.get("disk", {}) for each in status.get("limitation", {}).get("resources", ()))
    return tuple(each["volume"]["container_path"] for each in disks if "volume" in each)


def _readable(message: str) -> str:
    """Return Mesos' message about a task, with the reason before long paths, and with advice."""
    no_folder = _NO_FOLDER.fullmatch(message)
    if no_folder:
        return f"{no_folder['what']}: {no_folder['why']} ({no_folder['folder']})"
    if _FETCH_ENDED.search(message):
        return (
            "fetching its files took longer than the agent allows: increase the agent's option "
            f"--executor_registration_timeout ({message})"
        )
    return message


def parse_operation_status(message: Json) -> OperationStatus:
    """Parse a mesos.v1.OperationStatus. Its uuid is a message, unlike that of a task status.

    Operations without an id have no such events, so a missing id is an error.
    """
    try:
        return OperationStatus(
            operation_id=message["operation_id"]["value"],
            state=message["state"],
            uuid=_value(message.get("uuid")),
            agent_id=_value(message.get("agent_id")),
            resource_provider_id=_value(message.get("resource_provider_id")),
            message=printable(message.get("message", "")),
        )
    except _MALFORMED as error:
        raise _malformed("operation status", error) from error


def parse_master(message: Json, *, scheme: str = "http", url: str | None = None) -> MasterInfo:
    """Parse a mesos.v1.MasterInfo, from SUBSCRIBED or from the masters' ZooKeeper node.

    `url`, the address that we connected to, replaces the one in the message.
    """
    try:
        region, zone = parse_domain(message.get("domain"))
        return MasterInfo(
            id=message.get("id", ""),
            url=url or f"{scheme}://{_master_address(message)}",
            version=message.get("version", ""),
            region=region,
            zone=zone,
        )
    except _MALFORMED as error:
        raise _malformed("master info", error) from error


def _offer(message: Json) -> Offer:
    allocation = message.get("allocation_info")
    if not allocation or "role" not in allocation:
        raise ParseError(
            f"offer {_value(message.get('id'))} has no allocation_info.role: the framework must "
            "subscribe with the MULTI_ROLE capability"
        )
    region, zone = parse_domain(message.get("domain"))
    # Each service that gets an offer remembers these two.
    agent_id, hostname = intern(message["agent_id"]["value"]), intern(message["hostname"])
    url = message.get("url")
    return Offer(
        id=message["id"]["value"],
        agent_id=agent_id,
        hostname=hostname,
        ip=(url["address"].get("ip") if url else None) or hostname,
        role=allocation["role"],
        region=region,
        zone=zone,
        attributes=parse_attributes(message.get("attributes", ())),
        resources=tuple([_offered(orjson.dumps(r)) for r in message.get("resources", ())]),
        agent_url=_agent_url(url) if url else "",
        unavailability=_unavailability(message.get("unavailability")),
    )


def _inverse_offer(message: Json) -> InverseOffer:
    when = _unavailability(message["unavailability"])
    assert when is not None
    return InverseOffer(message["id"]["value"], message["agent_id"]["value"], when)


def _unavailability(message: Json | None) -> Unavailability | None:
    """Parse Mesos' start and optional duration, both in nanoseconds."""
    if not message:
        return None
    start = int(message["start"]["nanoseconds"])
    duration = message.get("duration")
    end = (start + int(duration["nanoseconds"])) / NANOSECONDS if duration else None
    return Unavailability(start / NANOSECONDS, end)


def _agent_url(url: Json) -> str:
    """Return the base URL of the agent's API, such as http://10.0.0.5:5051/slave(1)."""
    address = url["address"]
    host = address.get("ip") or address["hostname"]
    return f"{url['scheme']}://{netloc(host, address['port'])}{url.get('path', '')}"


@lru_cache(maxsize=1024)
def _offered(text: bytes) -> Resource:
    """Parse equal resources once. After each REVIVE all agents make offers, and many are alike."""
    return _resource(orjson.loads(text))


def _resource(message: Json) -> Resource:
    name: str = message["name"]
    role, principal, labels = _reservation(message)
    persistence_id = container_path = source = None
    is_root_disk = name == "disk"
    disk = message.get("disk")
    if disk:
        persistence = disk.get("persistence")
        if persistence:
            persistence_id = persistence["id"]
        volume = disk.get("volume")
        if volume:
            container_path = volume_path(volume["container_path"])
        if "source" in disk:
            is_root_disk = False
            source = _disk_source(disk["source"])
    if "shared" in message or "provider_id" in message:
        is_root_disk = False
    scalar = message.get("scalar")
    ranges = message.get("ranges")
    return Resource(
        name=name,
        amount=float(scalar["value"]) if scalar else 0.0,
        ranges=tuple([(int(r["begin"]), int(r["end"])) for r in ranges.get("range", ())])
        if ranges
        else (),
        role=role,
        principal=principal,
        labels=labels,
        persistence_id=persistence_id,
        container_path=container_path,
        is_root_disk=is_root_disk,
        raw=message,
        source=source,
        provider_id=_value(message.get("provider_id")),
        is_static=role is not None and _is_static(message),
        is_shared="shared" in message,
    )


def _disk_source(message: Json) -> DiskSource:
    kind = message["type"]
    where = message.get(kind.lower()) or {}
    return DiskSource(
        kind=kind,
        root=where.get("root"),
        id=message.get("id"),
        profile=message.get("profile"),
        raw=message,
    )


def _is_static(message: Json) -> bool:
    stack = message.get("reservations")
    return stack[-1].get("type") == "STATIC" if stack else "reservation" not in message


def _reservation(message: Json) -> tuple[str | None, str | None, Mapping[str, str]]:
    """Return role, principal and labels of the innermost reservation.

    It is the last entry of `reservations`. The older format has `role` ("*": unreserved) and, for a
    dynamic reservation, `reservation`.
    """
    stack = message.get("reservations")
    if stack:
        last = stack[-1]
        return last["role"], last.get("principal"), _reservation_labels(last)
    role = message.get("role", "*")
    if role == "*":
        return None, None, _NO_LABELS
    dynamic = message.get("reservation") or {}
    return role, dynamic.get("principal"), _reservation_labels(dynamic)


def _reservation_labels(reservation: Json) -> Mapping[str, str]:
    labels = parse_labels(reservation.get("labels"))
    return {RESOURCE_ID: labels[NEW_KEY], **labels} if NEW_KEY in labels else labels


def labels_of(resource: Json) -> Mapping[str, str]:
    """Return the labels of the innermost reservation of a mesos.v1.Resource."""
    return _reservation(resource)[2]


def parse_labels(message: Json | None) -> Mapping[str, str]:
    if not message:
        return _NO_LABELS
    return {label["key"]: label.get("value", "") for label in message.get("labels", ())}


def parse_domain(message: Json | None) -> tuple[str | None, str | None]:
    fault_domain = message.get("fault_domain") if message else None
    if not fault_domain:
        return None, None
    return fault_domain["region"]["name"], fault_domain["zone"]["name"]


def parse_attributes(messages: Iterable[Json]) -> dict[str, tuple[str, ...]]:
    """Return the values by name: an agent can have several attributes of the same name."""
    found: dict[str, tuple[str, ...]] = {}
    for message in messages:
        name = message["name"]
        found[name] = (*found.get(name, ()), _attribute(message))
    return found


def _attribute(message: Json) -> str:
    """Return the attribute's value as an operator writes it."""
    kind = message["type"]
    if kind == "TEXT":
        return str(message["text"]["value"])
    if kind == "SCALAR":
        return scalar_text(message["scalar"]["value"])
    if kind == "RANGES":
        ranges = message["ranges"].get("range", ())
        return "[" + ",".join(f"{r['begin']}-{r['end']}" for r in ranges) + "]"
    if kind == "SET":
        return "{" + ",".join(message["set"].get("item", ())) + "}"
    raise ParseError(f"attribute {message['name']} has an unknown type: {kind}")


def _container_ip(message: Json) -> str | None:
    for network in (message.get("container_status") or {}).get("network_infos", ()):
        for address in network.get("ip_addresses", ()):
            if "ip_address" in address:
                return str(address["ip_address"])
    return None


def _master_address(message: Json) -> str:
    address = message.get("address") or {}
    host = address.get("ip") or address.get("hostname") or message["hostname"]
    return netloc(host, int(address.get("port") or message["port"]))


def _value(message: Any) -> str | None:
    return None if message is None else str(message["value"])


def _malformed(what: str, error: Exception) -> ParseError:
    if isinstance(error, ParseError):
        return error
    if isinstance(error, KeyError):
        return ParseError(f"{what} lacks the field {error.args[0]!r}")
    return ParseError(f"cannot parse {what}: {error}")
