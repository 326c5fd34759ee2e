"""Does what the advice asks of a person outside Holdfast.

Each step begins with a printed sentence, and takes its hosts and names from that sentence. It uses
what a person can find out on the machines, in the logs and in the repository. The two tables at the
end list all steps. A way out that is in neither is reported, because nobody could take it.
"""

import re
from typing import TYPE_CHECKING

from tests.simulation.on_call.screen import Advice
from tests.simulation.parts.leaders import removed_leader
from tests.simulation.services import renewed, with_count

if TYPE_CHECKING:
    from tests.simulation.world import World

PATIENCE_SECONDS = 240.0
"""The operator waits so long for a step that may or may not help."""

_CONDITIONAL = re.compile(r"(If|Once|Only if|After|When|Unless) ")


class OutsideSteps:
    """The person at the machines of one service."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._cluster = world.agents[0].world
        self._began: dict[str, float] = {}
        self._subject = ""
        """The text of the condition whose way out is being taken."""
        self._failed_backups: set[str] = set()
        self._tried_copies: set[str] = set()

    def take_step(self, way: Advice) -> Advice | None:
        text, self._subject = way.text, way.context
        for pattern, step in _STEPS.items():
            if found := re.search(pattern, text):
                self._world.seen.add(f"outside: {step.__name__}")
                result = step(self, found)
                if not result:
                    return None
                return Advice(text) if result is True else Advice("", result)
        self._world.judge.violate("ADVICE", f"nobody knows how to take this step: {text}")
        return None

    def prepare(self, advice: Advice) -> str | None:
        if self._world.moves is None and self._copies_volumes(advice.command):
            return None  # Only with the part `moves` can the simulated agents copy a volume.
        self._subject = advice.context
        for pattern, step in _PREPARATIONS.items():
            if found := re.search(pattern, advice.text):
                self._world.seen.add(f"outside: {step.__name__}")
                return step(self, found, advice)
        return None if _CONDITIONAL.match(advice.text) else advice.command

    def agrees(self, question: str) -> bool:
        if found := re.search(r"^\S+: If (\S+).* under a new name", question, re.MULTILINE):
            return found[1].startswith("renamed-")
        if "confirm that this task has stopped" in question:
            self._turn_writers_off(question)
        return True

    def _copies_volumes(self, command: str) -> bool:
        if not re.search("pod move|--move", command) or "--cancel" in command:
            return False
        pods = self._world.newest.view.pods.values()
        return "--storage" in command or any(pod.local_volumes for pod in pods)

    def _turn_writers_off(self, text: str) -> None:
        for agent in self._world.agents:
            if agent.hostname in re.findall(r"[\w-]+", text) and agent.orphans:
                agent.power_off()
                agent.power_on(new_id=False)

    def _machines(self, hostname: str):
        return [a for a in self._world.agents if a.hostname == hostname and not a.removed]

    def _is_patient(self, text: str) -> bool:
        now = self._world.clock.now
        return now - self._began.setdefault(text, now) < PATIENCE_SECONDS

    # -- ways out without a command -----------------------------------------------------------
    # Each returns whether the step is possible, or else the command that it leads to.

    def bring_machine_back(self, found: re.Match) -> bool:
        """Every machine that still exists was started when the faults ended."""
        return bool(self._machines(found["host"])) and self._is_patient(found[0])

    def wait(self, found: re.Match) -> bool:
        return True

    def wait_for_a_while(self, found: re.Match) -> bool:
        return self._is_patient(found[0])

    def fix_logged_cause(self, found: re.Match) -> bool:
        """The log tells a damaged file from a bad version. Only the version can be corrected."""
        world = self._world
        pod = world.newest.view.pods[found["pod"]]
        if world.has_damaged_data(pod):
            return False
        if pod.wrong_volumes:  # The log names a wrong directory, and the right one may be lost.
            if self._cluster.stamps is not None:
                self._cluster.stamps.fix_by_hand()
            return self._is_patient(found[0])
        if "is to be removed" in self._subject and world.will_crash(pod):
            return False  # The next way out says how a correction reaches it.
        revision = world.newest.view.revisions[-1]
        has_just_rolled_back = revision.cause.startswith("rollback") and self._is_patient(
            f"revision {revision.number}"
        )
        # After a rollback, a person first watches what still fails, and only then updates again.
        return has_just_rolled_back or not world.will_crash(pod) or world.fix_the_version()

    def correct_leaving_instance(self, found: re.Match) -> bool:
        """Take the instance back with a corrected version, and remove it again afterwards."""
        world, pod_type, count = self._world, found["type"], int(found["count"])
        if world.has_damaged_data(world.newest.view.pods[f"{pod_type}-{count - 1}"]):
            return False
        lower = world.target.pod(pod_type).count
        corrected = renewed(world.target, world._updates + 1)
        world.define(with_count(corrected, pod_type, count))

        def lower_again() -> None:
            view = world.newest.view
            is_raised = view.service.pod(pod_type).count == count
            if is_raised and view.deployed_config_id == view.target_id:
                world.define(with_count(world.target, pod_type, lower))
            else:
                world.clock.after(5.0, lower_again)

        world.clock.after(5.0, lower_again)
        return True

    def correct_definition(self, found: re.Match) -> bool:
        return self._world.fix_the_version()

    def put_directory_back(self, found: re.Match) -> str:
        stamps = self._cluster.stamps
        if stamps is not None:
            stamps.fix_by_hand()
        has_all_data = self._cluster.judge.stamps.has_all_data
        volumes = [
            volume
            for agent in self._machines(found["host"])
            for volume in agent.volumes.values()
            if volume.id in self._world.newest.view.pods[found["pod"]].volume_ids
        ]
        is_back = all(has_all_data(volume.id, volume.folder) for volume in volumes)
        return found["restart"] if is_back else ""

    def choose_another_backup(self, found: re.Match) -> str:
        """Return the restore of the newest good backup that has not failed, if any."""
        instance = re.search(r"\w+-\d+", self._subject)[0]
        self._failed_backups.update(re.findall(r"from backup (\w+)", self._subject))
        own = self._world.newest.view.framework_id
        for backup in self._world.list_backups().backups:
            if not backup.stored.good or backup.verified is False or backup.manifest is None:
                continue
            is_own = backup.instance == instance and backup.manifest.installation == own
            if is_own and backup.id not in self._failed_backups:
                return f"holdfast restore {backup.id}"
        return ""

    def return_to_copy(self, found: re.Match) -> str:
        """Return the command for the newest complete copy. Any simulated copy can lead."""
        copies = (
            each
            for each in self._world.newest.view.retired.values()
            if each.former_record.type == found["type"]
            and each.former_record.index > 0
            and each.former_record.predecessor is None
            and each.reservation.volumes
            and self._machines(each.reservation.hostname)
        )
        newest = max(copies, key=lambda each: each.at, default=None)
        if newest is None or newest.id in self._tried_copies:
            return ""
        self._tried_copies.add(newest.id)
        return f"holdfast volumes restore {newest.reservation.volumes[0].id} --force"

    def destroy_half_copy(self, found: re.Match) -> str:
        return found["command"]

    def impossible(self, found: re.Match) -> bool:
        return False

    # -- what comes before a command ----------------------------------------------------------

    def turn_writer_off(self, found: re.Match, advice: Advice) -> str:
        self._turn_writers_off(found["hosts"])
        return advice.command

    def undo_refused_change(self, found: re.Match, advice: Advice) -> None:
        self._world.update_to(self._world.target, leads=False)

    def choose_own_backup(self, found: re.Match, advice: Advice) -> str:
        return self.choose_another_backup(found)

    def set_count(self, found: re.Match, advice: Advice) -> None:
        self._world.backups.change(count=int(found["count"]))

    def set_former_keys(self, found: re.Match, advice: Advice) -> None:
        self._world.backups.change(snapshot="")

    def if_renamed(self, found: re.Match, advice: Advice) -> str | None:
        host = advice.context.split()[0] if found["host"] == "it" else found["host"]
        return advice.command if host.startswith("renamed-") else None

    def if_clone(self, found: re.Match, advice: Advice) -> str | None:
        return None if found["host"].startswith("renamed-") else advice.command

    def if_lost_for_good(self, found: re.Match, advice: Advice) -> str | None:
        """A machine is lost if it is gone, or if it has run for a while and that has not helped."""
        hosts = re.findall(r"[\w-]*host-\d+", advice.context)
        is_there = any(map(self._machines, hosts))
        return None if is_there and self._is_patient(advice.command) else advice.command

    def if_other_installation_is_gone(self, found: re.Match, advice: Advice) -> str | None:
        """In half of the seeds, somebody else still needs the volume."""
        self._world.storage.judge_advice(advice.command.split()[-1])
        return None if self._cluster.seed % 2 else advice.command

    def if_records_were_not_restored(self, found: re.Match, advice: Advice) -> str:
        """Runs with older records end without the operator."""
        self._world.seen.add("a doubted half copy")
        return advice.command

    def find_latest_data(self, found: re.Match, advice: Advice) -> str | None:
        """Only a leader that was removed needs this. Any other dispute must end by itself."""
        world = self._world
        leader = world.leaders.servers.leader if world.leaders else world.drills.store.leader
        if leader is None or not removed_leader.missing(world):
            return None
        return advice.command.replace("INSTANCE", leader.pod)


_STEPS = {
    r"If they were not, it is a half copy: type `(?P<command>.+)`": OutsideSteps.destroy_half_copy,
    r"has retired volumes of other instances of (?P<type>\S+),": OutsideSteps.return_to_copy,
    r"Bring (?P<host>\S+) back, and \S+": OutsideSteps.bring_machine_back,
    r"Wait until \d+ other instances serve|Wait for its move": OutsideSteps.wait,
    r"Repair its storage": OutsideSteps.wait,  # That was done when the faults ended.
    r"Wait if `holdfast .*logs \S+` shows": OutsideSteps.wait_for_a_while,
    r"Fix the cause that `holdfast .*logs (?P<pod>\S+) ": OutsideSteps.fix_logged_cause,
    r"raise `count` of (?P<type>\S+) to (?P<count>\d+)": OutsideSteps.correct_leaving_instance,
    r"Correct the definition or setting": OutsideSteps.correct_definition,
    r"Put the right disk or directory back on (?P<host>\S+), .*`(?P<restart>.* (?P<pod>\S+))`": (
        OutsideSteps.put_directory_back
    ),
    r"If `holdfast .*backup list` has another backup": OutsideSteps.choose_another_backup,
    # The simulated disks, images, repositories and records have no repair.
    r"Repair or mount the disk|Repair or bring back the volume": OutsideSteps.impossible,
    r"To keep the newer data|Fix the cause that `holdfast .*explain": OutsideSteps.impossible,
    r"An unfinished move has left volume": OutsideSteps.impossible,
    # These name a way that is not open yet, or that is only for a worse case.
    r"After `holdfast .*adopt finish`|Only if the data of the surviving": OutsideSteps.impossible,
    r"First move the instance that|The removed instance \S+ has left": OutsideSteps.impossible,
}
"""The ways out that have no command, by their text."""

_PREPARATIONS = {
    r"Make sure that nothing on (?P<hosts>.+) has its external": OutsideSteps.turn_writer_off,
    r"Correct the file, or undo the change": OutsideSteps.undo_refused_change,
    r"Choose (an id|another one) from `holdfast .*backup list`": OutsideSteps.choose_own_backup,
    r"Set `count` of db to (?P<count>\d+)": OutsideSteps.set_count,
    r"its former keys": OutsideSteps.set_former_keys,
    r"If (?P<host>\S+).* is a clone of": OutsideSteps.if_clone,
    r"If (?P<host>\S+).* under a new name": OutsideSteps.if_renamed,
    r"If the machine (is lost for good|never comes back)": OutsideSteps.if_lost_for_good,
    r"If that is gone for good": OutsideSteps.if_other_installation_is_gone,
    r"If they were not, it is a half copy": OutsideSteps.if_records_were_not_restored,
    r"Find out which one has the latest data": OutsideSteps.find_latest_data,
}
"""What other texts ask a person to do or to find out before a command."""
