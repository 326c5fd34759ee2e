"""The facts about a service that only this scheduler process knows, because they are not stored.

The ledger, which holds the service's stored records in memory, has them in `Ledger.observed`. They
survive an update of the service's definition. A takeover by another scheduler loses them, and that
scheduler learns them again from Mesos and from the executors' reports, which come once a minute.

A stamp is an id and a counter that the executor keeps on a volume's directory. It reveals a
directory that belongs to another volume, or that was set back to an older state. A generation is
the position of a stamp in the volume's history.
"""

from immutables import Map

from holdfast.core.evidence.service_evidence import Evidence
from holdfast.core.records.backups import BackupSubject
from holdfast.core.records.index import AgentLocation
from holdfast.core.records.restores import Restores
from holdfast.core.records.unrecorded import UnrecordedSearch
from holdfast.mesos.versions import Version
from holdfast_executor.contract.stamp import Generation
from holdfast_executor.contract.volume_use import VolumeUse


class Observed:
    """The unstored state of one service. Other parts of the core change the attributes directly."""

    def __init__(self, has_subscribed: bool) -> None:
        """`has_subscribed` says whether the framework existed in Mesos before this process."""
        self.unrecorded = UnrecordedSearch(has_subscribed)
        """The search for running tasks and for volumes that the records lack."""
        self.doubted_moves: dict[str, frozenset[str]] = {}
        """The moves to another agent whose records may be outdated, by instance name. If the
        records are an old copy, such a move may have finished long ago, and its target has the
        newest data. Each value has the ids of the tasks whose status would end the doubt."""
        self.evidence = Evidence()
        """The executors' reports about volumes and checks."""
        self.volume_use: Map[str, VolumeUse] = Map()
        """How full each volume was when it was last measured, by volume id."""
        self.stamp_generations: dict[str, Generation] = {}
        """The newest generation of each volume, by volume id. It changes every minute, so it is
        only stored with the next write of the volume's instance."""
        self.reported_generations: dict[str, Generation] = {}
        """The newest generation in an executor's report, by volume id. Mesos may repeat an old
        status update, but never an old report. So if later reports keep showing an older
        generation, the volume was set back."""
        self.older_reports_since: dict[str, float] = {}
        """Since when the reports have had such an older generation, by volume id."""
        self.restores = Restores()
        """The backups that restores need, and the results of restores."""
        self.backups_in_previous_repository: dict[BackupSubject, float] = {}
        """The last good backups that are only in a repository which svc.yml no longer names. Each
        value is the time when the backup began."""
        self.named_move_targets: dict[str, AgentLocation] = {}
        """By hostname, the zone and attributes of each host that an operator has named as the
        target of a move, from the host's last offer."""
        self.cannot_encrypt: dict[tuple[str, str], tuple[float, str]] = {}
        """The agents whose disks cannot encrypt volumes. The keys are agent id and pod type. The
        values say until when placement skips the agent, and why."""
        self.master_version: Version = ()
        """The Mesos version of the master that the scheduler has last subscribed to."""
        self.policy_changed = 0.0
        """When the site's policy last changed, in seconds since the epoch; 0 if it has not."""
        self.record_times_corrected = False
        """Whether the times in the records were checked against this process's clock, and fixed."""

    def forget_volume(self, volume_id: str) -> None:
        """Drop the measurements and reports of a volume."""
        if volume_id in self.volume_use:
            self.volume_use = self.volume_use.delete(volume_id)
        self.evidence = self.evidence.without_volume(volume_id)

    def forget_stamp(self, volume_id: str) -> None:
        """Drop the generations that were received for a volume."""
        self.stamp_generations.pop(volume_id, None)
        self.reported_generations.pop(volume_id, None)
        self.older_reports_since.pop(volume_id, None)
