"""An agent whose executors encrypt local and replicated volumes."""

from holdfast_executor.contract import causes
from holdfast_executor.contract.encryption import ENCRYPTED_LABEL, identifier_of, volume_path
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.replicated import replicated_ids
from holdfast_executor.contract.volume_use import VolumeState
from tests.simulation.machine import Executor, Task
from tests.simulation.parts.replicated.agent import StorageAgent
from tests.simulation.parts.replicated.storage import Content

NO_CIPHER = "the kernel lacks AES-XTS or AES-CTS"


class Encrypting(StorageAgent):
    can_encrypt = True

    def _begin(self, executor: Executor, task: Task) -> None:
        judge, folders = self.world.keys.key_judge, self._folders(executor)
        keys = TaskLaunch.decode(task.info["data"]).encryption
        for key in keys if folders is not None else ():
            if code := self._unlock(*folders[key.path], key, executor):
                told = causes.Causes((code, causes.NOT_STARTED), encryption_volume=key.path)
                task.labels = told.labels()["labels"]
                self.world.seen.add(code)
                self.end_task(
                    task, "TASK_FAILED", NO_CIPHER if code == causes.CANNOT_ENCRYPT else code
                )
                return
        if keys and folders is not None:
            task.labels = [{"key": ENCRYPTED_LABEL, "value": ",".join(k.identifier for k in keys)}]
        for path, (id_, content) in (folders or {}).items():
            judge.opens(task, id_, content, has_key=path in {key.path for key in keys})
        super()._begin(executor, task)

    def _folders(self, executor: Executor) -> dict[str, tuple[str, Content]] | None:
        """Return by path the id and the content of each volume; None if it is being unmounted."""
        disks = (each["disk"] for each in executor.info["resources"] if "disk" in each)
        ids = {volume_path(d["volume"]["container_path"]): d["persistence"]["id"] for d in disks}
        found = {path: (id_, self.world.keys.key_judge.local[id_]) for path, id_ in ids.items()}
        driver = self.drivers.get(executor.id)
        mounts = driver.mounts.values() if driver else ()
        images = {each.attachment.volume_id: each.client.image for each in mounts}
        for path, id_ in replicated_ids(executor.info).items():
            if id_ not in images:
                return None
            found[path] = id_, images[id_].content
        return found

    def _unlock(self, id_: str, content: Content, key, executor: Executor) -> str:
        """Return the cause of a refusal; "" if the volume is encrypted with that key now."""
        if key.key is None or identifier_of(key.key) != key.identifier:
            return causes.KEY_REFUSED
        is_local = id_ in executor.volumes
        if not (self.can_encrypt or is_local):
            self.world.judge.failed_attaches.add(executor.id)
            return causes.CANNOT_ENCRYPT
        if not content.policy and key.new:
            self.world.keys.key_judge.sets_up(id_, content, key)
            if is_local:
                self.reports.states[id_] = VolumeState(has_files=1, encrypted_with=key.identifier)
        return "" if content.policy == key.identifier else causes.NOT_ENCRYPTED
