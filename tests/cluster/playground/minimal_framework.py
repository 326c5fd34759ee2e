"""A small framework for pymesos: one task with a volume, and what Mesos says about it."""

import queue
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from holdfast.pymesos import MesosSchedulerDriver, Scheduler

EXECUTOR = Path(__file__).with_name("executor.py")
ROLE = "probe"
CAPABILITIES = ("MULTI_ROLE", "RESERVATION_REFINEMENT", "PARTITION_AWARE", "REGION_AWARE")
VOLUME_ID = "probe-volume"
RESERVATION = {"cpus": 0.2, "mem": 64.0, "disk": 64.0}
NOTHING: dict[str, Any] = {"refuse_seconds": 0}


def reserved(name: str, amount: float) -> dict[str, Any]:
    """A dynamically reserved scalar."""
    return {
        "name": name,
        "type": "SCALAR",
        "scalar": {"value": amount},
        "reservations": [{"type": "DYNAMIC", "role": ROLE, "principal": ROLE}],
        "allocation_info": {"role": ROLE},
    }


VOLUME = {
    **reserved("disk", 64.0),
    "disk": {
        "persistence": {"id": VOLUME_ID, "principal": ROLE},
        "volume": {"container_path": "data", "mode": "RW"},
    },
}


def has_whole_reservation(offer: Mapping[str, Any]) -> bool:
    """Return whether the offer has all that a launch has reserved.

    The master takes back the resources of a task and those of its executor in separate steps, so
    an offer can have the volume without the executor's share.
    """
    amounts = {
        resource["name"]: resource["scalar"]["value"]
        for resource in offer["resources"]
        if resource.get("reservations")
    }
    return amounts == RESERVATION


class Framework(Scheduler):
    """Subscribed inside a `with` block; torn down, with its tasks, after it."""

    def __init__(self, leader: str, user: str = "root", framework_id: str | None = None) -> None:
        self.leader = leader
        self.info: dict[str, Any] = {
            "user": user,
            "name": "probe",
            "roles": [ROLE],
            "principal": ROLE,
            "checkpoint": True,
            "failover_timeout": 3600,
            "capabilities": [{"type": name} for name in CAPABILITIES],
        }
        if framework_id is not None:
            self.info["id"] = {"value": framework_id}
        self.seen: list[str] = []
        self.driver: MesosSchedulerDriver

    def __enter__(self) -> Self:
        self.subscribe(self.leader)
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        value: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.driver.stop()
        self.driver.join()

    def subscribe(self, leader: str) -> None:
        """With the master at a URL; when there was another one, as the same framework."""
        if self.info.get("id") and self.seen:
            self.driver.abort()
            self.driver.join()
        self.events: queue.Queue[dict[str, Any]] = queue.Queue()
        self.driver = MesosSchedulerDriver(self, self.info, leader, implicit_acknowledgements=False)
        self.driver.on_event = self.events.put  # type: ignore[assignment]
        self.driver.start()
        self.wait_for(lambda event: event["type"] == "SUBSCRIBED")

    def registered(self, driver: Any, frameworkId: Any, masterInfo: Any) -> None:
        self.events.put({"type": "SUBSCRIBED"})

    def reregistered(self, driver: Any, masterInfo: Any) -> None:
        self.events.put({"type": "SUBSCRIBED"})

    def error(self, driver: Any, message: str) -> None:
        self.events.put({"type": "ERROR", "error": {"message": message}})

    def wait_for(
        self, wanted: Callable[[dict[str, Any]], bool], seconds: float = 60.0
    ) -> dict[str, Any]:
        """The first event that is wanted; acknowledges statuses and declines offers meanwhile."""
        deadline = time.monotonic() + seconds
        while True:
            left = deadline - time.monotonic()
            assert left > 0, f"not seen in time; seen {self.seen}"
            try:
                event = self.events.get(timeout=left)
            except queue.Empty:
                continue
            self.seen.append(event["type"])
            assert event["type"] != "ERROR", event
            if event["type"] == "UPDATE":
                self.driver.acknowledgeStatusUpdate(event["update"]["status"])
            if wanted(event):
                return event
            if event["type"] == "OFFERS":
                self._decline(event["offers"]["offers"])

    def _decline(self, offers: list[dict[str, Any]]) -> None:
        self.driver.declineOffer([offer["id"] for offer in offers], {"refuse_seconds": 0.2})

    def wait_for_offer(
        self, wanted: Callable[[dict[str, Any]], bool], seconds: float = 60.0
    ) -> dict[str, Any]:
        """The first offer that is wanted; all others are declined."""
        found: list[dict[str, Any]] = []

        def look(event: dict[str, Any]) -> bool:
            if event["type"] == "OFFERS":
                found.extend(offer for offer in event["offers"]["offers"] if wanted(offer))
            return bool(found)

        event = self.wait_for(look, seconds)
        others = [o for o in event["offers"]["offers"] if o is not found[0]]
        if others:
            self._decline(others)
        return found[0]

    def wait_for_state(self, task: str, state: str, seconds: float = 60.0) -> dict[str, Any]:
        """The status update that brings a task into that state."""

        def wanted(event: dict[str, Any]) -> bool:
            status = event.get("update", {}).get("status", {})
            if status.get("task_id", {}).get("value") != task:
                return False
            told.append([status.get(key) for key in ("state", "reason", "message")])
            return bool(status["state"] == state)

        told: list[list[Any]] = []
        try:
            status: dict[str, Any] = self.wait_for(wanted, seconds)["update"]["status"]
        except AssertionError as error:
            raise AssertionError(f"{task} is not {state}; its statuses were {told}") from error
        return status

    def launch(self, task: str, hostname: str | None = None, **command: Any) -> dict[str, Any]:
        """Reserve, create the volume and launch the task; returns the offer it was done with."""
        offer = self.wait_for_offer(lambda o: hostname in (None, o["hostname"]))
        self.launch_in(offer, task, create=True, **command)
        return offer

    def launch_in(self, offer: Mapping[str, Any], task: str, create: bool, **command: Any) -> None:
        """Launch the task in an offer, on a new volume or on the one the offer has."""
        executor = {
            "type": "CUSTOM",
            "executor_id": {"value": f"executor-{task}"},
            "framework_id": self.info["id"],
            "command": {"value": str(EXECUTOR), **command},
            "resources": [reserved("cpus", 0.1), reserved("mem", 32.0)],
        }
        info = {
            "name": task,
            "task_id": {"value": task},
            "agent_id": offer["agent_id"],
            "resources": [reserved("cpus", 0.1), reserved("mem", 32.0), VOLUME],
            "executor": executor,
        }
        everything = [reserved(name, amount) for name, amount in RESERVATION.items()]
        preparation = [
            {"type": "RESERVE", "reserve": {"resources": everything}},
            {"type": "CREATE", "create": {"volumes": [VOLUME]}},
        ]
        launch = {"type": "LAUNCH", "launch": {"task_infos": [info]}}
        operations = [*(preparation if create else []), launch]
        self.driver.acceptOffers(offer["id"], operations, NOTHING)

    def reconcile(self, task: str, agent_id: Mapping[str, Any]) -> dict[str, Any]:
        """What the master says about a task now (the status it answers with)."""
        self.driver.reconcileTasks([{"task_id": {"value": task}, "agent_id": agent_id}])
        event = self.wait_for(
            lambda e: e.get("update", {}).get("status", {}).get("reason") == "REASON_RECONCILIATION"
        )
        status: dict[str, Any] = event["update"]["status"]
        return status
