"""Backups and snapshots for tests that need no repository."""

from datetime import UTC, datetime

from holdfast.agent.backup.rules import contents
from holdfast.agent.backup.rules.contents import Stored
from holdfast.agent.backup.rules.manifest import FILES, Manifest, SavedVolume
from holdfast.core.records.catalog import Backup

INSTALLATION = "framework-1"


def manifest_of(id_, instance="db-0", name="nightly", volume=None, **changes):
    """The manifest of a backup of one volume, by default the first one of its instance."""
    pod, _, index = instance.rpartition("-")
    volume = volume or f"{instance}-first"
    made = Manifest(
        snapshot=id_.ljust(64, "0"),
        service="shop",
        installation=INSTALLATION,
        name=name,
        pod=pod,
        index=int(index),
        count=int(index) + 1,
        run=0,
        method=FILES,
        unpacks=True,
        for_all=False,
        volumes=(SavedVolume(volume, "data", 100.0),),
        data=(volume,),
        length=1000,
        digest="sha256:00",
        ended=0.0,
        notes={},
    )
    return made._replace(**changes)


def backup_of(id_, name="nightly", instance="db-0", at=1.0, repository="archive", run=0, **stored):
    """A listed backup; without `manifest` it is one of an earlier release."""
    tags = (name, INSTALLATION, f"{contents.RUN}{run}")
    folder = f"shop/{instance}/{name}"
    plain = Stored(id_.ljust(64, "0"), folder, at, tags, None, None, False, "", ())
    return Backup(repository, plain._replace(**stored))


def snapshots_of(manifest, at, complete=True):
    """What restic lists of a backup: its data, and its manifest if it is complete."""
    time = datetime.fromtimestamp(at, UTC).isoformat()
    tags = contents.data_tags(manifest.name, manifest.installation, manifest.run, ())
    data = {"id": manifest.snapshot, "time": time, "tags": tags}
    said = {"id": manifest.snapshot[::-1], "time": time, "tags": contents.manifest_tags(manifest)}
    return [data, said] if complete else [data]
