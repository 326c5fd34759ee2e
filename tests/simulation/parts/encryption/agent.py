"""An agent whose executors encrypt as `holdfast_executor.contract.encryption` describes."""

from holdfast_executor.contract import causes
from holdfast_executor.contract.encryption import ENCRYPTED_LABEL, identifier_of, volume_path
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.volume_use import VolumeState
from tests.simulation.machine import Executor, Task
from tests.simulation.parts.moves.agent import MoveAgent

TUNE = "its file system cannot encrypt: tune2fs -O encrypt /dev/sda1"


class EncryptingAgent(MoveAgent):
    can_encrypt = True
    fails_once = False

    def _begin(self, executor: Executor, task: Task) -> None:
        if self.fails_once:
            self.fails_once = False
            self.end_task(task, "TASK_FAILED", "its user does not exist yet")
            return
        judge = self.world.judge
        disks = (each["disk"] for each in executor.info["resources"] if "disk" in each)
        ids = {volume_path(d["volume"]["container_path"]): d["persistence"]["id"] for d in disks}
        keys = TaskLaunch.decode(task.info["data"]).encryption
        for key in keys:
            if code := self._unlock(ids[key.path], key):
                if code == causes.CANNOT_ENCRYPT:
                    judge.refused.update(executor.volumes)
                told = causes.Causes((code, causes.NOT_STARTED), encryption_volume=key.path)
                task.labels = told.labels()["labels"]
                self.world.seen.add(code)
                self.end_task(task, "TASK_FAILED", TUNE if code == causes.CANNOT_ENCRYPT else code)
                return
        if keys:
            task.labels = [{"key": ENCRYPTED_LABEL, "value": ",".join(k.identifier for k in keys)}]
        judge.opens(task, {id_: path in {key.path for key in keys} for path, id_ in ids.items()})
        super()._begin(executor, task)

    def _unlock(self, volume: str, key) -> str:
        """Return the cause of a refusal; "" if the volume is encrypted with that key now."""
        judge = self.world.judge
        if key.key is None or identifier_of(key.key) != key.identifier:
            return causes.KEY_REFUSED
        is_empty = (
            volume in self.world.keys.lost_policies or not self.world.moves.data.on(volume).writes
        )
        if volume not in judge.policies and key.new and is_empty:
            if not self.can_encrypt:
                return causes.CANNOT_ENCRYPT
            judge.sets_up(volume, key)
            self.reports.states[volume] = VolumeState(has_files=1, encrypted_with=key.identifier)
        return "" if judge.policies.get(volume) == key.identifier else causes.NOT_ENCRYPTED
