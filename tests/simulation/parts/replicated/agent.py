"""An agent that attaches replicated volumes, and whose executors write to them and probe them."""

from typing import Any

from holdfast.agent.ceph.rules import attach as steps
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast_executor.contract.replicated import FENCED, replicated_ids
from holdfast_executor.contract.report import Report
from holdfast_executor.contract.volume_use import VolumeState, VolumeUse
from tests.simulation.agent import Agent
from tests.simulation.machine import Executor, Task
from tests.simulation.parts.replicated.driver import Driver, Moment, attachments_of
from tests.simulation.parts.replicated.storage import Pool, Write
from tests.simulation.process import Process

PROBE_SECONDS = 5.0
UNMOUNT_SECONDS = (0.2, 8.0)

LAUNCH_FAILED = "REASON_CONTAINER_LAUNCH_FAILED"
DRIVER_FAILED = "Failed to launch container: Unexpected termination of the subprocess: "


class StorageAgent(Agent):
    """A `frozen` machine does nothing at all. The next step of an attach takes `stall` seconds."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.unmount_seconds = UNMOUNT_SECONDS
        self.frozen = self.is_cut_from_storage = False
        self.has_driver = True
        self.stall = 0.0
        self.drivers: dict[str, Driver] = {}
        """By executor id."""
        self._attached: set[str] = set()
        self._why = ""

    def can_write(self, executor: Executor) -> bool:
        driver = self.drivers.get(executor.id)
        mounts = list(driver.mounts.values()) if driver else []
        is_mounted = len(mounts) == len(replicated_ids(executor.info))
        return is_mounted and all(mount.sync() is Write.ACCEPTED for mount in mounts)

    def is_fenced(self, executor: Executor) -> bool:
        driver = self.drivers.get(executor.id)
        mounts = driver.mounts.values() if driver else ()
        return any(mount.client.send([]) is Write.REFUSED for mount in mounts)

    # -- faults -------------------------------------------------------------------------------

    def freeze(self) -> None:
        if self.powered and not self.frozen:
            self._log(f"{self.hostname} is frozen")
            self.cut_off()
            self.frozen = True

    def wake(self) -> None:
        if self.frozen:
            self._log(f"{self.hostname} wakes")
            self.frozen = False
            self.join(reset=True)

    def join(self, reset: bool) -> None:
        if not self.frozen:
            super().join(reset)

    def power_off(self) -> None:
        """Its clients end, and nobody can know that."""
        self.frozen = False
        for driver in self.drivers.values():
            driver.mounts.clear()
        self.drivers.clear()
        self._attached.clear()
        super().power_off()

    # -- attaching ----------------------------------------------------------------------------

    def _executor_registered(self, executor: Executor) -> None:
        if executor.id in self._attached or not replicated_ids(executor.info):
            super()._executor_registered(executor)
        elif self.executors.get(executor.id) is executor:
            process = Process(
                self._clock,
                lambda: self._attach(executor, process),
                lambda: self.executors.get(executor.id) is executor,
            )

    def _attach(self, executor: Executor, process: Process) -> None:
        def travel() -> None:
            process.wait(self.world.storage.clock.between(0.001, 0.1))
            stall, self.stall = self.stall, 0.0
            if stall:
                self._log(f"the attach on {self.hostname} stalls for {stall:.0f} s")
                process.wait(stall)
            while self.frozen:
                process.wait(PROBE_SECONDS)
            if self.is_cut_from_storage:
                process.wait(PROBE_SECONDS)
                raise StorageError(Fault.UNREACHABLE, "no monitor answers")

        self.world.storage.reached(Moment.LAUNCHED, executor.pod, self.hostname)
        if not self.has_driver:
            self._fail_launch(executor, f"no plugin is found on {self.hostname}")
            return
        driver = self.drivers[executor.id] = Driver(self, executor.pod, travel)
        self._clock.quietly(PROBE_SECONDS, lambda: self._look_after(executor, driver))
        try:
            for attachment in attachments_of(executor):
                for seconds in steps.attach(
                    attachment, Pool(self.world.storage.cluster, travel), driver
                ):
                    process.wait(seconds)
        except StorageError as error:
            self._fail_launch(executor, error.line())
            return
        self._attached.add(executor.id)
        self._executor_registered(executor)

    def _fail_launch(self, executor: Executor, why: str) -> None:
        self.world.judge.failed_attaches.add(executor.id)
        self._why = DRIVER_FAILED + why
        self.end_executor(executor, LAUNCH_FAILED)
        self._why = ""

    def _update(self, task: Task, state: str, *arguments: Any, **more: Any) -> None:
        super()._update(task, state, *arguments, **({"message": self._why} | more))

    def end_executor(self, executor: Executor, *reason: str) -> None:
        self._attached.discard(executor.id)  # a task that was to join it starts it anew
        if executor.id in self.drivers:
            self.drivers[executor.id].unmount()
        super().end_executor(executor, *reason)

    # -- running ------------------------------------------------------------------------------

    def _begin(self, executor: Executor, task: Task) -> None:
        driver = self.drivers.get(executor.id)
        if driver is not None and not self._write(executor, driver, acknowledges=False):
            return
        if task.terminal:
            return
        super()._begin(executor, task)
        if driver is not None and task.alive:
            self.world.judge.mounted(executor, list(driver.mounts.values()))
            self._write(executor, driver)

    def _look_after(self, executor: Executor, driver: Driver) -> None:
        if self.drivers.get(executor.id) is not driver:
            return
        if not self.has(executor):
            driver.unmount()
            if not driver.mounts:
                del self.drivers[executor.id]
                return
        elif any(task.alive for task in executor.tasks.values()) and not self.frozen:
            self._write(executor, driver)
        self._clock.quietly(PROBE_SECONDS, lambda: self._look_after(executor, driver))

    def _write(self, executor: Executor, driver: Driver, acknowledges: bool = True) -> bool:
        """Write with fsync, and then without. Return False if the tasks were ended for an error."""
        judge = self.world.judge
        for mount in driver.mounts.values():
            synced = judge.new_write()
            mount.unsynced.append(synced)
            result = mount.sync()
            if result is Write.REFUSED:
                self._end_all(executor, f"{FENCED} {mount.attachment.volume_id} (I/O error)")
                return False
            if result is Write.ACCEPTED and acknowledges:
                judge.acknowledged(mount, synced)
                mount.unsynced.append(judge.new_write())
        return True

    def _end_all(self, executor: Executor, why: str) -> None:
        self._log(f"{executor.id} on {self.hostname} finds that it is fenced")
        self.world.seen.add("an executor finds that it is fenced")
        for task in [task for task in executor.tasks.values() if not task.terminal]:
            if self.executors.get(executor.id) is executor:
                self.end_task(task, "TASK_FAILED", why)
            else:  # nobody hears of an orphan
                task.alive = False

    def _report(self, executor: Executor) -> None:
        super()._report(executor)
        driver = self.drivers.get(executor.id)
        if driver is None or not self.reachable:
            return
        use, states = {}, {}
        for mount in driver.mounts.values():
            id_, size = mount.attachment.volume_id, float(mount.client.image.size_mb)
            used = self.reports.use[id_].used if id_ in self.reports.use else 0.0
            use[id_] = VolumeUse(used=used, disk=size, free=size - used)
            states[id_] = VolumeState(
                disk=size, free=size - used, inodes=1000, inodes_free=900, has_files=1
            )._replace(encrypted_with=mount.client.image.content.policy)
        self._master().message(Report(use, states, {}))
