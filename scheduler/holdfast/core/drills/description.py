"""Describes to the operator what a drill does, such as "kill the tasks of the leader db-1".

A *drill* causes a fault on purpose, to test that a service survives it. The description appears in
the list of drills, in the reply that starts a drill, and in the drill's report.
"""

from holdfast.core.drills.targets import DrillTargets
from holdfast.service.model import DrillSpec, Fault

_TEMPLATES = {
    Fault.KILL_TASK: "kill {tasks} of {names}",
    Fault.KILL_LEADER: "kill {tasks} of the leader {names}",
    Fault.FREEZE_TASK: "freeze {tasks} of {names}",
    Fault.KILL_EXECUTOR: "kill the executor of {names}",
    Fault.FILL_VOLUME: "fill the volume of {names} to {percent} %",
    Fault.TAKE_HOST_OUT: "take {hosts} out: freeze {names}, then kill what is frozen",
    Fault.TAKE_ZONE_OUT: "take zone {zone} out: freeze {names}, then kill what is frozen",
    Fault.FAIL_OVER_SCHEDULER: "end the leading scheduler as in a crash",
    Fault.MOVE_INSTANCE: "move {names} with its data to another agent, where it stays",
    Fault.FAIL_OVER_VOLUME: "fail {names} over to another agent, without stopping it first",
    Fault.RESTORE_BACKUP: "restore the last backup beside the service, and test it",
    Fault.CRASH_AGENT: "crash the Mesos agent on {hosts}, under {names}",
    Fault.POWER_CUT: "cut the power of {hosts}, with {names}",
    Fault.PARTITION: "cut {hosts} off the network, with {names}",
    Fault.LOSE_DISK: "lose {hosts}, and replace {names} with EMPTY volumes, keeping the old",
    Fault.LOSE_MASTER: "kill the Mesos master",
    Fault.LOSE_ZOOKEEPER: "kill ZooKeeper",
    Fault.COMMAND: "run the command of {drill}{against}",
    Fault.WATCH: "cause no fault, and write until `holdfast drill stop`",
}
"""The description of each kind of fault. `describe_drill` fills in the placeholders."""

_TEXTS_WITHOUT_TARGET = {
    Fault.KILL_LEADER: "kill the tasks of the leader",
    Fault.TAKE_ZONE_OUT: "take a zone out: freeze its instances, then kill what is frozen",
}
"""Descriptions for the faults whose template does not read well if no target could be chosen."""


def describe_drill(spec: DrillSpec, targets: DrillTargets) -> str:
    """Return what the drill does to its targets, as an imperative.

    `targets` are the pod instances and hosts that the drill hits. If they are empty, the text uses
    general terms such as "an instance of db" and "a host".
    """
    instance_names = ", ".join(executor.instance for executor in targets.executors)
    host_names = ", ".join(targets.hosts)
    if not instance_names and spec.fault in _TEXTS_WITHOUT_TARGET:
        return _TEXTS_WITHOUT_TARGET[spec.fault]
    return _TEMPLATES[spec.fault].format(
        tasks=f"the task {spec.task}" if spec.task else "the tasks",
        names=instance_names or f"an instance of {spec.pod}",
        hosts=host_names or "a host",
        zone=targets.zone,
        percent=spec.percent,
        drill=spec.name,
        against=f" against {instance_names} on {host_names}" if instance_names else "",
    )
