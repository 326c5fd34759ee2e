"""Judges the starts and the refusals of tasks by the data that the folders really have.

RIGHT: no folder is refused that has all data of its volume.
OLDER: no task starts on a folder that lacks data which was reported, or that a move has left,
unless an operator has accepted that folder.
"""

import itertools

from holdfast_executor.contract import stamp
from tests.simulation.machine import Folder, Task


class StampJudge:
    def __init__(self, violate, seen: set[str]) -> None:
        self._violate, self._seen = violate, seen
        self._numbers = itertools.count(1)
        self._present: dict[str, list[int]] = {}
        """By volume, the writes of the folder to which a task has written last."""
        self.writes_of_stamps: dict[tuple[str, stamp.Generation], int] = {}
        """The last write before each stamp."""
        self.required: dict[str, dict[str, int]] = {}
        """By task and volume, the last write that was reported when the launch was decided."""
        self.unstamped: set[str] = set()
        """The volumes on which the last write of a stamp has failed."""
        self.unguarded: set[str] = set()
        """The tasks that have started on such a volume, or before the records had its stamp."""
        self.of_servers: set[int] = set()
        """The writes with which servers have started."""
        self.senders: dict[str, str] = {}
        """By volume, the last task that has copied it completely."""
        self.lost_moves: set[str] = set()
        """The senders of the moves that have switched, and that the records lack."""
        self.has_other_records = False
        """Whether the records were ever rebuilt, or replaced by an older copy."""
        self._forked: set[str] = set()
        """The volumes for which such records have let a task start on another folder. Other copies
        of the records may rightly expect the first folder."""

    def written(self, volume: str, folder: Folder) -> None:
        folder.writes.append(next(self._numbers))
        self._present[volume] = folder.writes

    def stamped(self, written: stamp.Stamp, folder: Folder) -> None:
        self.writes_of_stamps[written.volume, written.generation] = folder.writes[-1]

    def has_all_data(self, volume: str, folder: Folder) -> bool:
        present = self._present.get(volume)
        return not present or present[-1] in folder.writes[len(present) - 1 :]

    def starts(self, task: Task, volume: str, folder: Folder) -> None:
        is_other = folder.stamp is not None and folder.stamp.volume != volume
        if volume in self.unstamped or is_other:
            self.unguarded.add(task.id)
        if self.has_other_records and not self.has_all_data(volume, folder):
            self._forked.add(volume)
        required = self.required.get(task.id, {}).get(volume)
        if required in self._present.get(volume, ()) and required not in folder.writes:
            self._violate("OLDER", f"{task.id} starts on {volume} without reported data", True)
        is_left = folder.stamp is not None and folder.stamp.state == stamp.LEFT
        if is_left and self.senders.get(volume) in self.lost_moves:
            self._violate("OLDER", f"{task.id} starts on {volume}, which a move has left", True)

    def refused(self, task: Task, launch, folders: dict[str, Folder]) -> None:
        for expected in launch.stamps.volumes:
            folder = folders[expected.volume]
            verdict = stamp.judge(expected, folder.stamp, launch.stamps.launch)
            if verdict == stamp.RIGHT:
                continue
            self._seen.add(f"stamp: {verdict}")
            is_of_records = verdict in (stamp.UNKNOWN_LAUNCH, stamp.MOVED_AWAY)
            if (is_of_records and self.has_other_records) or expected.volume in self._forked:
                continue
            if self.has_all_data(expected.volume, folder):
                text = f"{task.id} is refused on {expected.volume}, which has all data: {verdict}"
                self._violate("RIGHT", text, True)
