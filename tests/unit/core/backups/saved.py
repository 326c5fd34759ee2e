"""Listings of made-up backups, and the command that restores one of them."""

from holdfast.agent.backup.rules.contents import Stored
from holdfast.agent.backup.rules.manifest import COMMAND, Manifest, SavedVolume
from holdfast.core import operator_commands as od
from holdfast.core.records.catalog import Backup, BackupListing
from holdfast.mesos.room import Room
from holdfast.service.instance_names import type_and_index
from tests.unit.core.made_up_offers import offer

AT = 1.0
INSTALLATION = "framework"


def saved(id_="1a2b3c4d", instance="db-0", at=AT, *, old=False, stored=None, **said):
    """A backup whose manifest has what is `said`; an `old` one has no manifest."""
    pod, index = type_and_index(instance)
    manifest = Manifest(
        snapshot=id_,
        service="db",
        installation=INSTALLATION,
        name="nightly",
        pod=pod,
        index=index,
        count=1,
        run=1,
        method=COMMAND,
        unpacks=False,
        for_all=False,
        volumes=(SavedVolume("v", "data", 100),),
        data=(),
        length=1,
        digest="",
        ended=at,
        notes={},
    )._replace(**said)
    tags = (manifest.name, manifest.installation, f"run={manifest.run}")
    folder = f"db/{instance}/{manifest.name}"
    made = Stored(id_, folder, at, tags, None if old else manifest, None, False, "", ())
    return Backup("archive", made._replace(**(stored or {})))


def run_of(count, prefix="0000000", at=AT, **said):
    """The backups of one run, a second apart; each id ends with the index of its instance."""
    return [saved(f"{prefix}{n}", f"db-{n}", at + n, count=count, **said) for n in range(count)]


def listed(*backups, unread=()):
    return BackupListing(tuple(sorted(backups, key=lambda each: -each.at)), tuple(unread))


def room_of(world):
    """What the agents of a World have."""
    agents = world.agents.values()
    return Room(tuple(offer(each.number, cpus=8.0, disk=each.free_disk) for each in agents))


def restore_backup(world, *backups, **options):
    """The HTTP status of the restore of the first of the backups. It is forced, unless told."""
    backups = backups or (saved(),)
    given = {"found": listed(*backups), "room": room_of(world), "force": True, **options}
    return world.order(od.CommandVerb.POD_RESTORE, backups[0].id, **given)
