"""Subscribes in place of a stopped scheduler, and notes what Mesos tells it. Changes nothing."""

import json
import time

import requests

from holdfast.mesos.recordio import RecordDecoder

SECONDS = 120


def told(cluster, info, agents, task_ids):
    """Return the events for the framework `info`: a status of each task, and the offers.

    It waits until each of the agents with the ids `agents` was offered to each role.
    """
    url, events = f"{cluster.leader()}/api/v1/scheduler", []
    subscribe = {"framework_id": info["id"], "subscribe": {"framework_info": info}}
    awaited = {(agent, role) for agent in agents for role in info["roles"]} | set(task_ids)
    deadline = time.monotonic() + SECONDS
    with requests.Session() as session:
        session.trust_env = False
        session.headers["Accept"] = "application/json"
        stream = session.post(url, json={"type": "SUBSCRIBE", **subscribe}, stream=True, timeout=60)
        stream.raise_for_status()
        headers = {"Mesos-Stream-Id": stream.headers["Mesos-Stream-Id"]}

        def call(kind, **body):
            message = {"type": kind, "framework_id": info["id"], kind.lower(): body}
            session.post(url, json=message, headers=headers, timeout=60).raise_for_status()

        call("REVIVE")
        call("RECONCILE", tasks=[{"task_id": {"value": id_}} for id_ in task_ids])
        decoder = RecordDecoder()
        with stream:
            for chunk in stream.iter_content(None):
                for event in map(json.loads, decoder.feed(chunk)):
                    events.append(event)
                    if status := event.get("update", {}).get("status"):
                        awaited.discard(status["task_id"]["value"])
                    for offer in event.get("offers", {}).get("offers", ()):
                        awaited.discard(
                            (offer["agent_id"]["value"], offer["allocation_info"]["role"])
                        )
                        # The next role of this framework gets the unreserved resources.
                        call("DECLINE", offer_ids=[offer["id"]], filters={"refuse_seconds": 3600})
                if not awaited:
                    return [event for event in events if event["type"] != "HEARTBEAT"]
                assert time.monotonic() < deadline, f"Mesos has not told of {awaited}"
    raise AssertionError(f"the subscription ended before Mesos told of {awaited}")
