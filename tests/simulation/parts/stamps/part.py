"""Tells the judge of stamps what each scheduler has received, and keeps the swapped folders."""

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.encode import retired_from_json
from holdfast.core.records.unrecorded import is_live_status
from holdfast_executor.contract.stamp import decode_stamp
from tests.simulation.machine import Folder, Volume
from tests.simulation.part import Part
from tests.simulation.parts.stamps.faults import OWN
from tests.simulation.scheduler import TracedFramework

TAKEN_IN_SECONDS = 10.0
"""A core with much to do takes in a report some steps after it has got it."""

WITHOUT_ATTRIBUTES = 5
"""The number of the machine whose disk has no extended attributes."""


class WatchedFramework(TracedFramework):
    """Notes what a scheduler process receives, and what it knows at each launch."""

    def step(self, events, now):
        events, part = list(events), self.world.stamps
        received = vars(self).setdefault("received", [])
        for event in events:
            received += part.received(event)
        effects = super().step(events, now)
        for effect in effects:
            if isinstance(effect, ef.Reply) and effect.outcome is CommandOutcome.DONE:
                accepted = part.accepted(effect.id)
                received[:] = [each for each in received if each[0] not in accepted]
        for effect in effects:
            if isinstance(effect, ef.Accept):
                part.launches(effect, received)
        return effects


class StampFaults(Part):
    name = "stamps"
    faults = OWN
    framework_layer = WatchedFramework

    def join(self, world) -> None:
        super().join(world)
        self.snapshots: dict[int, dict[str, Folder]] = {}
        self.has_swapped = False
        self._set_aside: list[tuple[Volume, Folder]] = []
        self._last_statuses: dict[str, tuple[str, list[tuple[str, int, float]]]] = {}
        """By uuid, the task and the writes of each last status that a scheduler has received."""
        self._stored: dict[str, int] = {}
        """By volume, the last write that a scheduler has acknowledged, and so must have stored."""
        self._to_accept: dict[str, list[str]] = {}
        self._switched: set[str] = set()
        self._copied: set[str] = set()
        self._lacking: set[str] = set()
        """The tasks that the copy of the records knows, and those that the records lack."""
        self._uncounted: set[str] = set()
        """The volumes whose stamps the copy does not know, because it was made after a rebuild."""

    def equip(self, agent) -> None:
        agent.stamps.has_attributes = agent.number != WITHOUT_ATTRIBUTES

    def swap(self, volume: Volume, folder: Folder) -> None:
        self.log(f"another folder takes the place of volume {volume.id}")
        self._set_aside.append((volume, volume.folder))
        self.has_swapped = True
        volume.folder = folder

    def put_back(self) -> None:
        while self._set_aside:
            volume, volume.folder = self._set_aside.pop()
            self.log(f"volume {volume.id} has its folder again")

    def fix_by_hand(self) -> bool:
        """Half of the operators still have the right folders. Return whether some are back."""
        if self.world.seed % 2:
            self.put_back()
        return bool(self.world.seed % 2)

    # -- what the schedulers know -------------------------------------------------------------

    def received(self, event) -> list[tuple[str, int, float]]:
        """Return the volumes that an event reports on, each with its last write and the time."""
        if self.world.spec.name not in self.world.newest.framework._services:
            return []
        ledger, judge = self.world.newest.ledger, self.judge.stamps
        stamps = []
        if isinstance(event, ev.VolumesMeasured):
            in_use = (
                s for id_, s in event.states.items() if id_ in ledger.index.instance_by_volume
            )
            stamps = list(filter(None, (decode_stamp(state.stamp) for state in in_use)))
        elif isinstance(event, ev.StatusReceived) and ledger.owner_of(event.status.task_id):
            stamps = [] if judge.has_other_records else event.status.signs.stamps
        writes = [
            (each.volume, judge.writes_of_stamps[each.volume, each.generation], self.clock.now)
            for each in stamps
        ]
        if isinstance(event, ev.StatusReceived) and writes and not is_live_status(event.status):
            self._last_statuses[event.status.uuid] = event.status.task_id, writes
        if isinstance(event, od.RestartPod) and event.target in event.accept:
            pod = ledger.pods.get(event.target)
            self.judge.plans.on_other_data.add(event.target)
            self._to_accept[event.id] = list(pod.volume_ids) if pod else []
        return writes

    def accepted(self, order_id: str) -> list[str]:
        """Return the volumes whose data this order has accepted."""
        volumes = self._to_accept.pop(order_id, [])
        if volumes:
            self.seen.add("data is accepted")
            self._last_statuses.clear()
        for id_ in volumes:
            self._stored.pop(id_, None)
            self._switched.discard(sender := self.judge.stamps.senders.get(id_))
            self.judge.stamps.lost_moves.discard(sender)
        return volumes

    def given_back(self, name: str) -> None:
        """An old scheduler runs the instance, and checks no stamp. A later adoption begins anew."""
        self._note_acknowledged()
        instance = self.world.adoption.old.instances.get(name)  # a twin has other volumes
        for id_ in instance.volumes if instance else ():
            self._stored.pop(id_, None)

    def launches(self, accept: ef.Accept, received) -> None:
        self._note_acknowledged()
        required = dict(self._stored)
        for volume, write, at in received:
            if self.clock.now - at >= TAKEN_IN_SECONDS:
                required[volume] = max(write, required.get(volume, 0))
        for operation in accept.operations:
            for info in operation.get("launch", {}).get("task_infos", ()):
                self.judge.stamps.required[info["task_id"]["value"]] = required

    def _note_acknowledged(self) -> None:
        acknowledged = set().union(*(agent.acknowledged for agent in self.world.agents))
        for uuid in acknowledged & self._last_statuses.keys():
            for volume, write, _ in self._last_statuses.pop(uuid)[1]:
                self._stored[volume] = max(write, self._stored.get(volume, 0))

    # -- other records ------------------------------------------------------------------------

    def stored(self, writes, before) -> None:
        senders = self.judge.stamps.senders
        for path, data in writes:
            if path.startswith("retired/") and data is not None:
                left = retired_from_json(data)
                if left.reason.code is CauseCode.MOVED:
                    self._switched |= {senders.get(each.id) for each in left.reservation.volumes}
        self._switched.discard(None)

    def records_copied(self) -> None:
        self._copied = self.world.records.recorded_tasks.keys() - self._lacking
        pods = self.world.newest.ledger.pods.values()
        volumes = (volume for pod in pods for volume in pod.local_volumes)
        self._uncounted = {volume.id for volume in volumes if not volume.stamp.launches}

    def records_exchanged(self, is_copy: bool) -> None:
        """Rebuilt records take every stamp as it is."""
        self._stored.clear()
        self._last_statuses.clear()
        self._lacking = self.world.records.recorded_tasks.keys() - self._copied
        self.judge.stamps.lost_moves = self._switched & self._lacking if is_copy else set()
        self.judge.stamps.lost_moves -= set(map(self.judge.stamps.senders.get, self._uncounted))
        if not is_copy:
            self._switched.clear()
