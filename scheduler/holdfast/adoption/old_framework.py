"""Kills tasks of dcos-commons, which has no command for that, by subscribing in its name."""

import json
import time
from collections.abc import Sequence
from contextlib import closing

import requests

from holdfast.adoption.errors import NoAnswer
from holdfast.core.records.pods import DEAD
from holdfast.http_session import ask
from holdfast.mesos import calls
from holdfast.mesos.access import Access
from holdfast.mesos.inventory import ask_operator
from holdfast.mesos.messages import Json
from holdfast.mesos.parse import parse_task_status
from holdfast.mesos.stream import EventStream, StreamEnded

STAY_SECONDS = 3.0


def kill_as(access: Access, master_url: str, framework_id: str, task_ids: Sequence[str]) -> None:
    """Ask for the end of the tasks, and wait a moment for it. Raises NoAnswer or NoInventory."""
    with access.session(master_url) as session, closing(EventStream(access)) as stream:
        known = ask_operator(session, master_url, "GET_FRAMEWORKS").get("frameworks", ())
        infos = {each["framework_info"]["id"]["value"]: each["framework_info"] for each in known}
        info, url = infos.get(framework_id, {}), f"{master_url}/api/v1/scheduler"
        if not info.get("failover_timeout"):  # the end of this subscription would kill all tasks
            raise NoAnswer(f"the master shows no failover timeout of the framework {framework_id}")
        subscribe = calls.subscribe(info, framework_id, info.get("roles") or [info["role"]])
        try:
            answer = stream.open(url, subscribe, STAY_SECONDS)
        except StreamEnded as error:
            raise NoAnswer(f"cannot subscribe as the old framework: {error}") from error
        if answer.status != 200:
            raise NoAnswer(f"cannot subscribe as the old framework: {answer.reason}")

        def send(call: Json) -> None:
            body = {**call, "framework_id": {"value": framework_id}}
            headers = {"Mesos-Stream-Id": answer.stream_id}
            sent = ask(session, "POST", url, STAY_SECONDS, json=body, headers=headers)
            if sent.status != 202:
                raise requests.HTTPError(f"HTTP {sent.status}: {sent.text()}")

        left, until, is_sent = set(task_ids), time.monotonic() + STAY_SECONDS, False
        try:
            for event in map(json.loads, stream.records()):
                if event["type"] == "ERROR":
                    raise NoAnswer(f"Mesos refuses the old framework: {event['error']['message']}")
                for task_id in task_ids if event["type"] == "SUBSCRIBED" else ():
                    send(calls.kill(task_id, None))
                    is_sent = True
                status = parse_task_status(event["update"]["status"]) if "update" in event else None
                # An unacknowledged update holds up the task's end. That one is left to its owner.
                if status is not None and status.state in DEAD:
                    left.discard(status.task_id)
                elif status and status.task_id in left and status.uuid and status.agent_id:
                    send(calls.acknowledge(status.task_id, status.agent_id, status.uuid))
                if not left or time.monotonic() > until:
                    return
        except StreamEnded as error:  # as a rule the tasks take longer to end
            if not is_sent:
                raise NoAnswer(f"cannot subscribe as the old framework: {error}") from error
