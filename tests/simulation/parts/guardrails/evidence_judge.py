"""RENEWED: no backup from before an instance left its data passes for `max-backup-age`."""

from dataclasses import replace

from holdfast.compliance.evidence import of_data
from holdfast.compliance.findings import Status
from holdfast.core.backups.unreliable import last_backup_time
from holdfast.core.records.encode import pod_from_json
from holdfast.core.records.moves import MovePhase, move_from_json
from holdfast.service.policy.breach import Rule

SKEW_SECONDS = 5.0
"""The clocks of two schedulers differ by less."""


class EvidenceJudge:
    def __init__(self, world):
        self._world = world
        self._served_on, self._left = {}, {}

    def stored(self, writes, rules):
        """A class that lacks the rule at that moment notes nothing."""
        for path, data in writes if self._world.target.backups else ():
            if not path.startswith("pods/"):
                continue
            name, pod = path.removeprefix("pods/"), data and pod_from_json(data)
            held = pod.reservation if pod else None
            volumes = {each.id for each in held.volumes} if held else set()
            volumes.update(pod.replicated_volume_ids if pod else ())
            if name in self._served_on and volumes.isdisjoint(self._served_on[name]):
                del self._served_on[name]
                is_given_back = pod is None and self._world.adoption is not None
                if rules.regions and not is_given_back and not _takes_its_data_along(name, writes):
                    self._left[name] = self._world.newest._time()
            if volumes and any(task.running for task in pod.tasks):
                self._served_on[name] = volumes

    def audit(self):
        """`holdfast compliance`, just after the scheduler has looked at the repository."""
        world = self._world
        if not self._left or not all(each.clock_is_right for each in world.schedulers):
            return
        view = replace(world.newest.view, repositories_checked_at=world.newest.view.taken_at)
        if not world.newest.listens or not view.guardrails.rules.max_backup_age:
            return
        world.seen.add("an audit after an instance has left its data")
        ((plan, (_, backup)),) = view.service.backups.items()
        for each in of_data(view):
            if (each.rule, each.status) == (Rule.MAX_BACKUP_AGE, Status.PASS):
                made = last_backup_time(backup, view.backup_records[plan], each.subject)
                if made < self._left.get(each.subject, 0.0) - SKEW_SECONDS:
                    world.judge.violate("RENEWED", f"{each.subject} has other data: {each.text}")


def _takes_its_data_along(name, writes):
    move = dict(writes).get(f"moves/{name}")
    return move is not None and move_from_json(move).phase is MovePhase.SWITCHED
