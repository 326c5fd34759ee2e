"""Judges plans that start by themselves, by what their tasks did on the agents."""

import hashlib
import json
from dataclasses import dataclass
from functools import cache

from holdfast.core.records.causes import has_code
from holdfast.core.records.triggers import TRIGGER_RECORD_CODEC, TRIGGERS_FOLDER, Trigger
from holdfast_executor.contract.launch import TaskLaunch
from tests.simulation.judge import Judge
from tests.simulation.machine import pod_of
from tests.simulation.parts.triggers.services import PERIOD, PLANS, editions
from tests.simulation.plan_judge import FOR_A_PLAN

SKEW_SECONDS = 5.0
"""By so much the clocks of two schedulers differ."""


@dataclass(frozen=True)
class Work:
    """A task that was launched `at` that time, on these volumes."""

    at: float
    volumes: frozenset
    given: tuple


class TriggerJudge(Judge):
    """`reasons` has when each plan last got a reason to run, `paused` the plans whose pause was
    confirmed, and `forced` when an operator last marked steps as complete."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.secret = self.world.secret
        self.reasons, self.paused, self.forced = {"users": 0.0}, set(), {}
        self.done = {}
        """The last work that each task of each instance has finished."""
        self._work, self._triggers, self._began, self._settled = {}, {}, {}, {}
        self._target_id = self._deployed = self._count = self._instances = None
        self._editions = cache(lambda id_: editions(self._configs[id_]))
        self._seen = set()
        self._target_since = 0.0
        self._repairs_for = []
        """The instances when the latest repair began."""
        self._grown_from = None
        """The count before the growths that were deployed since the last complete cleanup."""
        self._backdated = set()
        """The runs whose start a scheduler found in its future. Nobody knows how old they are."""
        self._skipped = {}
        """What `users` owed each instance when an operator last marked its steps as complete."""

    def force(self, plan):
        self.forced[plan] = self._clock.now
        if plan == "users":
            self._skipped = {name: self._owed(pod) for name, pod in self.plans.pods.items()}

    # -- what is stored

    def stored(self, writes):
        before, was_calm = dict(self.plans.pods), self._deployed == self._target_id
        wanted, count = self._wanted(), self._count
        left_users_alone = self._leaves_users_alone()  # an update can follow a launch in one commit
        super().stored(writes)
        always_wanted = wanted
        for path, data in writes:
            # Its definition was the target, even if a second update follows in this commit.
            if path.startswith("revisions/") and data is not None:
                self._note_users(data["config"])
                always_wanted = always_wanted[: self._editions(data["config"])["count"]]
        for path, data in writes:
            self._look_for_secrets(path, data)
            if path == "target" and data is not None:
                self._new_target(data["id"])
            elif path == "deployed" and data is not None:
                self._deployed = data["config"]
            elif path == f"{TRIGGERS_FOLDER}cleanup" and data is not None:
                self._note_shrink(TRIGGER_RECORD_CODEC.from_json(data).counts.get("db"))
        self._note_brief_growth(wanted, count)
        self._note_instances()
        if any(name in before and name not in always_wanted for name in self._wanted()):
            self.reasons["users"] = self._clock.now  # an instance stays after all
        for path, data in writes:
            if path.startswith(TRIGGERS_FOLDER) and data is not None:
                self._of_plan(TRIGGER_RECORD_CODEC.from_json(data), always_wanted)
        for path, data in writes:
            if path.startswith("pods/") and data is not None:
                pod = self.plans.pods[path.removeprefix("pods/")]
                self._of_server(before, pod)
                self._of_leaving(before, pod)
                self._of_cleanup(before, pod)
                self._of_launches(pod, was_calm, left_users_alone)

    def _note_users(self, id_):
        """Note whether that definition has another file of users than the target."""
        if self._target_id is not None and id_ != self._target_id:
            old, new = (self._editions(each) for each in (self._target_id, id_))
            if old["users"] != new["users"]:
                self.reasons["users"] = self._clock.now

    def _new_target(self, id_):
        self._note_users(id_)
        if id_ != self._target_id:
            self._target_id, self._target_since = id_, self._clock.now

    def _note_shrink(self, count):
        """A count that the operator asked for may be raised again within the same commit."""
        former = self._triggers.get("cleanup")
        is_asked = any(self._editions(each)["count"] == count for each in self._configs)
        if is_asked and former and count < former.counts.get("db", 0):
            self._count = count

    def _note_brief_growth(self, wanted, count):
        """A growth from `count` to the `wanted` instances may end and be undone in one commit."""
        if count is None or len(wanted) <= max(count, len(self._wanted())):
            return
        pods = self.plans.pods
        servers = (name in pods and pods[name].task("server") for name in wanted)
        if all(server and server.running for server in servers):
            self.reasons["cleanup"] = self._clock.now

    def _note_instances(self):
        """Note a growth once it is deployed, and other volumes or servers."""
        if self._deployed is None:
            return
        count = min(self._editions(e)["count"] for e in (self._deployed, self._target_id))
        if self._count is not None and count > self._count:
            if self._grown_from is not None and self._settled_last_growth():
                self._grown_from = None
            self.reasons["cleanup"] = self._clock.now
            self._grown_from = min(self._count, self._grown_from or self._count)
        if self._grown_from is not None and count <= self._grown_from:
            self._grown_from = None
        self._count = count
        instances = {
            name: (_volumes(pod), pod.predecessor, self._has_former_server(pod))
            for name, pod in self.plans.pods.items()
        }
        if (instances, self._deployed) != self._instances:
            same = self._instances is not None and instances == self._instances[0]
            if not same or self._settled.get("users", 0.0) < self.reasons["users"]:
                self.reasons["users"] = self._clock.now
            self._instances = instances, self._deployed

    def _settled_last_growth(self):
        """Return whether each instance has finished a cleanup that began after the last growth."""
        works = (self.done.get(("cleanup", f"db-{n}")) for n in range(self._count))
        return all(work and work.at >= self.reasons["cleanup"] for work in works)

    def _has_former_server(self, pod):
        if not pod.has_live_tasks:
            return False
        ids = (pod.launched_with, self._target_id)
        return not self._have_one_server(ids)

    def _have_one_server(self, ids):
        first, *others = (self._editions(each)["version"] for each in set(ids))
        return all(each == first for each in others)

    def _look_for_secrets(self, path, data):
        text = json.dumps(data)
        for value in {value for _, value in self.secret.values}:
            if any(each in text for each in _traces(value)):
                self.violate("SECRET", f"{path} tells of the value of a secret")

    def _of_server(self, before, pod):
        task, former = pod.task("server"), before.get(pod.name)
        was = former and former.task("server")
        if not task or not was or was.stop_cause or self.uninstalling:
            return
        if any(has_code(task.stop_cause, code) for code in FOR_A_PLAN):
            ids = (task.config_id, self._target_id, self.plans._decided_for)
            same = self._have_one_server(ids)
            if same and was.plan_run != "restart" and task.plan_run != "restart":
                self.violate("BESIDE", f"the server of {pod.name} restarts, which has not changed")

    def _of_leaving(self, before, pod):
        if (leave := pod.task("leave")) is None or not self._is_launch(leave):
            return
        for name in self._wanted():
            was, task = (
                each[name].task("cleanup") if name in each else None
                for each in (before, self.plans.pods)
            )
            if was and task and was.id == task.id and was.live and task.live:
                self.violate("APART", f"{pod.name} hands its data over while {name} cleans up")

    def _of_cleanup(self, before, pod):
        if (cleanup := pod.task("cleanup")) is None or not self._is_launch(cleanup):
            return
        for name, other in self.plans.pods.items():
            was, task = before.get(name) and before[name].task("leave"), other.task("leave")
            if was and task and was.id == task.id and was.live and task.live and not task.paused:
                self.violate("APART", f"{pod.name} cleans up while {name} hands its data over")

    def _wanted(self):
        count = self._editions(self._target_id)["count"] if self._target_id else 0
        return [f"db-{n}" for n in range(count)]

    def _of_launches(self, pod, was_calm, left_users_alone):
        for task in pod.tasks:
            run = (record := self._triggers.get(task.name)) and record.run
            is_new = run and self._is_launch(task) and run.trigger is not Trigger.OPERATOR
            is_early = is_new and not was_calm and self._deployed != self._target_id
            is_users = task.name == "users"
            if is_early and not (is_users and (self._users_may_overtake() or left_users_alone)):
                self.violate("CALM", f"{task.name} of {pod.name} starts during an update")
            self._seen.add(task.id)

    def _is_launch(self, task):
        """A move or a failover also gives new ids to the tasks that have ended."""
        return task.id not in self._seen and not task.dead

    def _leaves_users_alone(self):
        ids = (self._deployed, self._target_id)
        return all(ids) and len({self._editions(each)["users"] for each in ids}) == 1

    def _users_may_overtake(self):
        """The update leaves the file of users alone, lasts for ten minutes, or is failing."""
        if self._leaves_users_alone():
            return True
        self.reasons["users"] = self._clock.now + 2 * SKEW_SECONDS  # it is due after the update
        return self._clock.now - self._target_since >= 600.0 or self._one_fails()

    def _one_fails(self):
        servers = (pod.task("server") for pod in self.plans.pods.values())
        fails = any(
            task.failure_count > 1 for pod in self.plans.pods.values() for task in pod.tasks
        )
        return fails or any(task and not task.running and not task.stop_cause for task in servers)

    def _of_plan(self, record, wanted):
        """`wanted` are the instances that svc.yml has asked for all through this commit."""
        name, run, now = record.plan, record.run, self._clock.now
        former, self._triggers[name] = self._triggers.get(name), record
        last = former and former.run
        if run and last and run.number == last.number and run.began < last.began:
            self._backdated.add((name, run.number))
        if record.proven > (former.proven if former else 0.0):
            both = (each for each in self._wanted() if each in wanted)
            for pod in (*both, *(self._repairs_for if name == "repair" else ())):
                work = self.done.get((name, pod))
                if work is None or work.at < self._began[name]:
                    self.violate("PROVEN", f"{name} counts as complete without {pod}")
            if last.trigger is not Trigger.OPERATOR:
                self._settled[name] = self._began[name]
        if run is not None and (last is None or last.number != run.number):
            if run.trigger is not Trigger.OPERATOR:
                self._starts(name, run, last)
            self._began[name] = now
            if name == "repair":
                self._repairs_for = [each for each in self._wanted() if each in self.plans.pods]

    def _starts(self, name, run, last):
        if name in self.paused:
            self.violate("PAUSED", f"{name} starts by itself, although it is paused")
        if run.trigger is not Trigger.SCHEDULE:
            reason = self.reasons.get(name)
            if reason is None or reason < self._settled.get(name, 0.0) - SKEW_SECONDS:
                self.violate("UNASKED", f"{name} starts, although nothing has grown or changed")
        elif last is not None and last.whole and last.began // PERIOD == run.began // PERIOD:
            has_shrunk = not set(self._repairs_for) <= set(self._wanted())
            if not has_shrunk and (name, last.number) not in self._backdated:
                self.violate("UNASKED", f"{name} starts twice for one time of its schedule")

    # -- what is done

    def launched(self, info, agent):
        super().launched(info, agent)
        pod = pod_of(info)
        name = info["name"].removeprefix(f"{pod}-")
        if name in PLANS and pod in self.plans.pods:
            launch = TaskLaunch.decode(info["data"])
            given = (*(e.content for e in launch.templates), *(e.content for e in launch.secrets))
            at = self._records.recorded_tasks[info["task_id"]["value"]]
            volumes = _volumes(self.plans.pods[pod])
            self._work[info["task_id"]["value"]] = Work(at, volumes, given)

    def finished(self, task):
        """A task has done its work."""
        if (work := self._work.get(task.id)) is not None:
            self.done[task.info["name"].removeprefix(f"{task.pod}-"), task.pod] = work

    def undone(self):
        """Yield the work that is missing in a service which is whole."""
        for pod in (self.plans.pods[name] for name in self._wanted()):
            work = self.done.get(("users", pod.name))
            settled = (work and (work.given, work.volumes), self._skipped.get(pod.name))
            if self._owed(pod) not in settled and not self._is_excused("users"):
                yield f"{pod.name} lacks the present users or password"
            work = self.done.get(("cleanup", pod.name))
            is_owed = self._grown_from is not None and not self._is_excused("cleanup")
            if is_owed and (work is None or work.at < self.reasons["cleanup"]):
                yield f"{pod.name} had no cleanup after the growth"

    def _owed(self, pod):
        users = self._editions(self._target_id)["users"]
        return (str(users), self.secret.values[-1][1]), _volumes(pod)

    def _is_excused(self, name):
        return self.forced.get(name, -PERIOD) >= self.reasons[name] - SKEW_SECONDS


@cache
def _traces(secret):
    digests = (hashlib.new(kind, secret).hexdigest()[:12] for kind in ("sha256", "md5"))
    return secret.decode(), *digests


def _volumes(pod):
    local = pod.reservation.volumes if pod.reservation else ()
    return frozenset((*(each.id for each in local), *pod.replicated_volume_ids))
