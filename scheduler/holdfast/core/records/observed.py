"""What this scheduler has observed of a service. An update keeps it, and a takeover loses it."""

from immutables import Map

from holdfast.core.evidence.known import Evidence
from holdfast.core.records.backups import BackupOf
from holdfast.core.records.index import Place
from holdfast.core.records.restores import Restores
from holdfast.core.records.unrecorded import Unrecorded
from holdfast.mesos.versions import Version
from holdfast_executor.contract.stamp import Generation
from holdfast_executor.contract.volume_use import VolumeUse


class Observed:
    def __init__(self, has_subscribed: bool) -> None:
        self.unrecorded = Unrecorded(has_subscribed)
        self.doubted: dict[str, frozenset[str]] = {}
        """The moves whose target may have more than a half copy: with restored records, the move
        may have switched long ago. News of one of these tasks ends the doubt."""
        self.evidence = Evidence()
        self.used: Map[str, VolumeUse] = Map()
        """The use of volumes by id, as last measured."""
        self.generations: dict[str, Generation] = {}
        """The newest stamps of volumes by id. The records get them with their next write."""
        self.generations_of_reports: dict[str, Generation] = {}
        """The newest stamps in the reports of executors, which are never repeated."""
        self.reports_behind: dict[str, float] = {}
        """Since when the reports of a volume have had older stamps than that."""
        self.restores = Restores()
        self.elsewhere: dict[BackupOf, float] = {}
        """When the last good backups began that only a former `to` has."""
        self.named_hosts: dict[str, Place] = {}
        """Where the hosts are that moves have named, by their last offers."""
        self.cannot_encrypt: dict[tuple[str, str], tuple[float, str]] = {}
        """By agent id and pod type, until when the agent is left out, and why."""
        self.master_version: Version = ()
        """The version of the master that the scheduler has last subscribed to."""
        self.policy_changed = 0.0
        self.has_own_times = False
        """Whether the times in the records fit the clock of this process."""

    def forget_volume(self, id_: str) -> None:
        if id_ in self.used:
            self.used = self.used.delete(id_)
        self.evidence = self.evidence.without_volume(id_)

    def forget_stamp(self, id_: str) -> None:
        self.generations.pop(id_, None)
        self.generations_of_reports.pop(id_, None)
        self.reports_behind.pop(id_, None)
