"""Kills tasks of a dcos-commons service by subscribing to Mesos under that service's framework id.

An adoption must stop an instance of the old service before Holdfast starts on its volumes. The
old scheduler is stopped by then, and only a task's own framework can send KILL. So Holdfast
subscribes as the old framework for a few seconds.
"""

import json
import time
from collections.abc import Callable, Sequence
from contextlib import closing

import requests

from holdfast.adoption.errors import NoAnswer
from holdfast.core.records.task_records import DEAD_STATES
from holdfast.http_session import ask
from holdfast.mesos import calls
from holdfast.mesos.access import Access
from holdfast.mesos.inventory import ask_operator
from holdfast.mesos.messages import Json
from holdfast.mesos.parse import parse_task_status
from holdfast.mesos.stream import EventStream, StreamEnded

WAIT_SECONDS = 3.0
"""The time limit of each call, and about how long the subscription waits for the tasks to end."""


def kill_as(access: Access, master_url: str, framework_id: str, task_ids: Sequence[str]) -> None:
    """Send KILL for the tasks as that framework, and wait briefly for them to end.

    A return does not prove that they have ended. Raises NoAnswer or NoInventory.
    """
    with access.session(master_url) as session, closing(EventStream(access)) as stream:
        info = _framework_info(session, master_url, framework_id)
        if not info.get("failover_timeout"):
            # Mesos would remove the framework, with all its tasks, when this subscription ends.
            raise NoAnswer(f"the master shows no failover timeout of the framework {framework_id}")

        url = f"{master_url}/api/v1/scheduler"
        subscribe = calls.subscribe(info, framework_id, info.get("roles") or [info["role"]])
        try:
            subscription = stream.open(url, subscribe, WAIT_SECONDS)
        except StreamEnded as error:
            raise NoAnswer(f"cannot subscribe as the old framework: {error}") from error
        if subscription.status != 200:
            raise NoAnswer(f"cannot subscribe as the old framework: {subscription.reason}")

        def send(call: Json) -> None:
            body = {**call, "framework_id": {"value": framework_id}}
            headers = {"Mesos-Stream-Id": subscription.stream_id}
            response = ask(session, "POST", url, WAIT_SECONDS, json=body, headers=headers)
            if response.status != 202:
                raise requests.HTTPError(f"HTTP {response.status}: {response.text()}")

        _kill_and_wait(stream, send, task_ids)


def _framework_info(session: requests.Session, master_url: str, framework_id: str) -> Json:
    """Return the FrameworkInfo that the master has for the id. It is empty for an unknown id."""
    frameworks = ask_operator(session, master_url, "GET_FRAMEWORKS").get("frameworks", ())
    infos = [framework["framework_info"] for framework in frameworks]
    info_by_id: dict[str, Json] = {info["id"]["value"]: info for info in infos}
    return info_by_id.get(framework_id, {})


def _kill_and_wait(
    stream: EventStream, send: Callable[[Json], None], task_ids: Sequence[str]
) -> None:
    """Kill the tasks after SUBSCRIBED. Read events until the tasks have ended or time is up."""
    still_running = set(task_ids)
    deadline = time.monotonic() + WAIT_SECONDS
    has_sent_kill = False
    try:
        for event in map(json.loads, stream.records()):
            if event["type"] == "ERROR":
                raise NoAnswer(f"Mesos refuses the old framework: {event['error']['message']}")
            if event["type"] == "SUBSCRIBED":
                for task_id in task_ids:
                    send(calls.kill(task_id, None))
                    has_sent_kill = True
            if "update" in event:
                status = parse_task_status(event["update"]["status"])
                if status.state in DEAD_STATES:
                    # The terminal update stays unacknowledged, so the old scheduler can get it.
                    still_running.discard(status.task_id)
                elif status.task_id in still_running and status.uuid and status.agent_id:
                    # Mesos sends the terminal update only after the earlier ones are acknowledged.
                    send(calls.acknowledge(status.task_id, status.agent_id, status.uuid))
            if not still_running or time.monotonic() > deadline:
                return
    except StreamEnded as error:
        # After the kills this is normal: most tasks take longer to end than the stream waits.
        if not has_sent_kill:
            raise NoAnswer(f"cannot subscribe as the old framework: {error}") from error
