"""REGIONS: no byte of the service gets outside of what the policy allowed when that was decided.

It goes by where machines really are, and by what the operator has written. What is outside already
when a rule becomes stricter may stay and restart there.
"""

from holdfast.agent.backup.rules.work import Mode
from holdfast.agent.ceph.rules import requests as ask
from holdfast.core.launch.backup import work_of
from holdfast.core.records.encode import pod_from_json
from holdfast.core.records.moves import move_from_json
from holdfast_executor.contract.launch import TaskLaunch
from tests.simulation.parts.guardrails.policies import CLASS
from tests.simulation.parts.replicated.services import ORIGIN


class RegionJudge:
    def __init__(self, violate, note):
        self.violate = lambda text: violate("REGIONS", text)
        self._note = note
        self._places = {}
        """By instance its reservation, and the rules under which it got that."""
        self._tasks = {}
        """By task id the rules for its place, and those at the time of its launch."""

    def stored(self, writes, rules):
        """The scheduler has decided this under those rules."""
        for path, data in writes:
            if data is not None and path.startswith("pods/"):
                pod = pod_from_json(data)
                held = pod.reservation and pod.reservation.resource_id
                if self._places.get(pod.name, (None,))[0] != held or not held:
                    self._places[pod.name] = held, rules
                for task in pod.tasks:
                    self._tasks.setdefault(task.id, (self._places[pod.name][1], rules))
            elif data is not None and path.startswith("moves/"):
                if session := move_from_json(data).session:
                    self._tasks.setdefault(session.receiver.id, (rules, rules))
            elif data is not None and path.startswith("configs/"):
                name = data.get("data_class")
                if name != CLASS and rules.regions is not None:
                    self.violate(f"its data gets the class {name}")

    def launched(self, info, agent):
        id_ = info["task_id"]["value"]
        if id_ not in self._tasks:  # a sender reads where the data is
            return
        of_place, of_launch = self._tasks[id_]
        where = f"{agent.hostname} in region {agent.region}"
        if not of_place.has(agent.region):
            self.violate(f"{id_} brings data to {where}")
        elif not of_launch.has(agent.region):
            self._note("a restart next to data that is outside")
        work = work_of(TaskLaunch.decode(info["data"]).command)
        mode = work.mode if work else None
        if mode is Mode.BACK_UP and not of_launch.stores:
            self.violate(f"{id_} backs up to a forbidden repository")
        if mode in (Mode.RESTORE, Mode.VERIFY) and not of_launch.has(agent.region):
            self.violate(f"{id_} restores a backup on {where}")

    def asked(self, question, rules):
        request = question.request
        if not isinstance(request, ask.Create):
            return
        if not rules.stores:
            self.violate(f"volume {request.volume_id} is created in a forbidden storage")
        if request.source and request.source.service == ORIGIN and not rules.may_clone:
            self.violate(f"volume {request.volume_id} is a clone of data with a stricter class")
