"""`holdfast volumes`: shows, grows, restores and destroys local and replicated volumes."""

from time import monotonic
from typing import TYPE_CHECKING, Any

import click

from holdfast.inputs.arguments import Amount
from holdfast.inputs.units import MEGABYTES
from holdfast_cli import confirmation, ids
from holdfast_cli.client import clock
from holdfast_cli.client.connection import Connection, Reply, reply_of
from holdfast_cli.data import growth_watch, snapshots
from holdfast_cli.data.orphans import refuse_others
from holdfast_cli.display import output, replicated, watched
from holdfast_cli.display.output import Shown
from holdfast_cli.errors import Failure, NotFound, Refused, Trouble
from holdfast_cli.observe.top import FULL, short_inodes
from holdfast_cli.start.completion import completes, completes_snapshot

if TYPE_CHECKING:
    from rich.text import Text

LITTLE = 0.05
"""Up to this part a file system has so little left that its free space is red."""


@click.group()
def volumes() -> None:
    """Show, grow, snapshot, restore and destroy volumes."""


volumes.add_command(snapshots.take_snapshot)
volumes.add_command(snapshots.list_snapshots)


@volumes.command("list")
@click.pass_obj
@output.reads
def list_volumes(api: Connection) -> Shown:
    """List all volumes with their pod instance and agent, and how full they are.

    USED is measured once a minute while the instance runs, DISK FREE is of its whole file system.
    Replicated volumes have a table of their own. HOLDER has one attached, by its claim. COPIES is
    the number that the worst part of its storage has.
    """
    return api.get("volumes"), _table


def _table(found: list[dict[str, Any]]) -> None:
    if not found:
        click.echo("There are no volumes.")
        return
    local = [each for each in found if "replicated" not in each]
    others = [each for each in found if "replicated" in each]
    if local:
        _local_table(local)
    if local and others:
        click.echo()
    if others:
        _replicated_table(others)


def _replicated_table(found: list[dict[str, Any]]) -> None:
    encrypts = any("encryption" in volume for volume in found)

    def row(volume: dict[str, Any]) -> tuple[str | Text, ...]:
        storage = volume["replicated"]["storage"]
        is_there = volume["state"] not in ("missing", "creating")
        fault, health = volume["replicated"].get("fault"), storage["health"]
        if fault and (fault == "damaged" or health in ("healthy", "degraded", "unsafe")):
            health = fault
        return (
            *(volume["id"], output.status(volume["state"]), volume["pod"], _path(volume)),
            *(storage["name"], output.megabytes(volume["size"]), _used(volume)),
            volume["replicated"]["holder"] or "-",
            replicated.copies(storage) if is_there else "-",
            (is_there and replicated.zones(storage)) or "-",
            output.status(health) if is_there else "-",
            *([_encryption(volume)] if encrypts else []),
            _reason(volume),
        )

    headings = ("id", "state", "pod", "path", "storage", "size", "used", "holder", "copies")
    more = ("zones", "health", *(["encryption"] if encrypts else []), "reason")
    output.show_table((*headings, *more), map(row, found))


def _local_table(found: list[dict[str, Any]]) -> None:
    encrypts = any("encryption" in volume for volume in found)
    headings = ("id", "state", "pod", "agent", "path", "size", "used", "disk free")
    output.show_table(
        (*headings, *(["encryption"] if encrypts else []), "age", "reason"),
        (
            (
                volume["id"],
                output.status(volume["state"]),
                volume["pod"] or "-",
                volume["agent"],
                _path(volume),
                output.megabytes(volume["size"]),
                _used(volume),
                _free(volume.get("disk")),
                *([_encryption(volume)] if encrypts else []),
                output.age(volume["age"]),
                _reason(volume),
            )
            for volume in found
        ),
    )


def _path(volume: dict[str, Any]) -> str:
    return ", ".join(volume.get("mounts", ())) or volume["path"] or "-"


def _reason(volume: dict[str, Any]) -> str:
    of_stamp = volume.get("stamp", {}).get("reason")
    return ". ".join(filter(None, (volume["reason"], of_stamp, volume.get("last_copy"))))


def _encryption(volume: dict[str, Any]) -> str:
    its = volume.get("encryption", {"state": "-" if "owner" in volume else "plain"})
    return f"{its['state']}, NO KEY" if "key_missing" in its else str(its["state"])


def _used(volume: dict[str, Any]) -> Text:
    """Return how much of its size is used, in red if that is nearly all."""
    from rich.text import Text

    if (fault := volume.get("measured", {}).get("fault")) not in (None, "no-space"):
        return Text(fault, "red")
    if volume.get("used") is None:
        return Text("-")
    share, disk = volume["used"] / volume["size"], volume.get("disk")
    if "replicated" in volume and disk and disk["size"]:  # the log of XFS takes a part of the size
        share = max(share, 1 - disk["free"] / disk["size"])
    age = output.outdated(volume.get("used_as_of"), clock.now())
    return Text(f"{volume['used']:.0f} MB ({share:.0%}){age}", "red" if share >= FULL else "")


def _free(disk: dict[str, Any] | None) -> Text:
    """Return what is free on the file system, in red if that is hardly anything."""
    from rich.text import Text

    if disk is None:
        return Text("-")
    share = disk["free"] / disk["size"] if disk["size"] else 0.0
    free = Text(f"{disk['free']:.0f} MB ({share:.0%})", "red" if share <= LITTLE else "")
    return free.append_text(short_inodes(disk.get("inodes")))


@volumes.command("destroy")
@click.argument("names", metavar="ID...", nargs=-1, shell_complete=completes_snapshot)
@click.option("--retired", is_flag=True, help="All retired volumes. You still confirm each id.")
@confirmation.options("each id, as in 3f2a,9c41")
@click.option("--yes-destroy", hidden=True)
@click.option(
    "--owner",
    metavar="OWNER",
    help="Owner of a foreign volume, which this service did not create.",
)
@click.option("--shred", is_flag=True, help="Destroy the key of an encrypted volume now.")
@click.pass_obj
@output.orders
def destroy_volume(
    api: Connection,
    names: tuple[str, ...],
    retired: bool,
    yes_destroy: str | None,
    owner: str | None,
    shred: bool,
) -> Reply:
    """Destroy volumes with all data on them. This cannot be undone.

    A volume in use is refused. A foreign volume, which this service did not create, needs --owner.
    A replicated volume takes its snapshots along. ID@SNAPSHOT destroys only that snapshot.

    --shred needs no agent, so it makes the data on a lost machine unreadable, also after
    `holdfast volumes forget`.
    """
    if retired == bool(names):
        raise click.UsageError("give either ID or --retired")
    if yes_destroy is not None and (yes_destroy,) != names:
        raise click.UsageError(
            f"--yes-destroy names {yes_destroy!r}, but the command is for"
            f" {' '.join(names) or '--retired'!r}; nothing was changed"
        )
    if shred and owner is not None:
        raise click.UsageError("--shred is for volumes of this service, so not with --owner")
    listed = {each["id"]: each for each in api.get("volumes").data}
    chosen = [snapshots.full_id(api, name) for name in names]
    chosen = chosen or [id for id, each in listed.items() if each["state"] == "retired"]
    if not chosen:
        return reply_of({"message": "There are no retired volumes; nothing was changed."})
    lost = {id: _key(id, listed.get(id)) if shred else _loss(api, id, owner) for id in chosen}
    if confirmation.is_needed(yes_destroy):
        confirmation.ask_for_ids(lost, "To destroy it with all data, type its id")
    elif warning := listed.get(chosen[0], {}).get("last_copy"):
        output.warn(f"volume {chosen[0]}: {warning}")
    return _destroy(api, list(lost), owner, shred)


def _destroy(api: Connection, chosen: list[str], owner: str | None, shred: bool) -> Reply:
    """Destroy one volume after the other, up to the first failure."""
    done: list[str] = []
    query = {"owner": owner} if owner else None
    for id in chosen:
        path = "volumes", id
        try:
            reply = api.post(*path, "shred") if shred else api.delete(*path, query=query)
        except Failure as error:
            if not done:
                raise
            stopped = f"The command stopped at volume {id}. For that volume: {error.message}"
            raise Trouble("\n".join((*done, stopped))) from None
        done.append(reply.data["message"])
    return reply_of({**reply.data, "message": "\n".join(done)}) if done[1:] else reply


def _loss(api: Connection, id: str, owner: str | None) -> str:
    """Return what is lost with a volume or snapshot. Raises Refused if it must stay."""
    volume, snapshot = snapshots.volume_and_snapshot(api, id)
    if snapshot is not None:
        return f"{snapshots.description(snapshot)} It is lost. The volume itself is not changed."
    if "replicated" in volume and volume["state"] in ("in-use", "creating"):
        raise Refused(
            f"{volume['pod']} uses volume {id}. Nothing was changed. To release it first, type"
            f" `holdfast pod replace {volume['pod']}`, which starts it EMPTY."
        )
    if volume["state"] == "in-use":
        raise Refused(
            f"{volume['pod']} uses volume {id}. Nothing was changed. To release it first, type"
            f" `holdfast pod move {volume['pod']}`, or `holdfast pod replace {volume['pod']}` to"
            " start it EMPTY."
        )
    if volume["state"] == "move-target" and "last_copy" not in volume:
        raise Refused(
            f"Volume {id} is the target of a move of {volume['pod']}. Nothing was changed. To"
            f" remove it, type `holdfast pod move {volume['pod']} --cancel`."
        )
    refuse_others(id, volume.get("owner"), owner, "claim" if "replicated" in volume else "labels")
    text = f"{_description(volume)} It is destroyed with all data."
    if count := volume.get("replicated", {}).get("snapshots"):
        text += f"\nIts snapshots are destroyed with it: {count}."
    return text + _warnings(volume)


def _warnings(volume: dict[str, Any]) -> str:
    """Return lines on what is lost with the volume."""
    text = f"\n{volume['last_copy']}." if "last_copy" in volume else ""
    if not (together := volume.get("together")):
        return text
    return (
        f"{text}\n{', '.join(sorted(together))} return to their previous data only together."
        " Without this volume, that may be impossible for ALL."
    )


def _key(id: str, volume: dict[str, Any] | None) -> str:
    """Return what is lost with a key. The scheduler may still have that of a forgotten volume."""
    effect = "Its key is destroyed, and with the key all data."
    if volume is None:
        return f"Volume {id} is not listed. It may have been forgotten with its machine. {effect}"
    return f"{_description(volume)} {effect}{_warnings(volume)}"


@volumes.command("restore")
@click.argument("id", shell_complete=completes_snapshot)
@confirmation.options("the ID")
@confirmation.yes_option
@click.option(
    "--force",
    is_flag=True,
    help="Return it alone; ignore max-unavailable and the disruption check.",
)
@watched.watch_option
@watched.timeout_option
@output.json_option
@click.pass_obj
def restore_volume(
    api: Connection,
    id: str,
    yes: bool,
    force: bool,
    watch: bool,
    timeout: float | None,
    as_json: bool,
) -> None:
    """Give the retired volume ID back to its pod instance.

    The instance's present volume is retired instead. You can restore it in the same way. Instances
    that left their data together, because a backup was restored to all, return together.

    With ID@SNAPSHOT the instance gets a new replicated volume with the data of that snapshot.
    With the id of a duplicate, the host that has the duplicate becomes the recorded one.
    """
    watched.check(watch, timeout)
    typed, id = id, snapshots.full_id(api, id)
    confirmation.check(id, also=[typed])
    yes = not confirmation.is_needed(yes)
    volume, snapshot = snapshots.volume_and_snapshot(api, id)
    is_partial = volume.get("half_restored") or volume.get("half_copy")  # that is refused
    returns = ("retired", "foreign") if "replicated" in volume else ("retired",)
    if volume["state"] in returns and "encryption" not in volume:
        used = (v for v in api.get("volumes").data if v["state"] == "in-use" and "encryption" in v)
        if any((v["pod"], v["path"]) == (volume["pod"], volume["path"]) for v in used):
            output.warn(f"volume {volume['id']} is NOT encrypted, unlike the one that it replaces")
    if snapshot is not None and not yes:
        text = (
            f"{snapshots.description(snapshot)}\n{volume['pod']} stops, if it runs, and starts on a"
            f" copy of it, without what was written since.{_what_is_kept(api, volume, snapshot)}"
        )
        confirmation.ask(text, "Return to it?", id, typed)
    elif not yes and "duplicate_of" in volume:
        confirmation.ask(_what_using_a_duplicate_means(volume), "Use it?", id, typed)
    elif not yes and volume["state"] in returns and not is_partial:
        confirmation.ask(_what_restoring_means(api, volume, force), "Give it back?", id, typed)
    elif "gives_up" in volume:
        output.warn(_lost_writes(volume))
    if yes and (stays := (snapshot or volume).get("stays")):
        output.warn(f"NOT returned, and still in use with the present data: {', '.join(stays)}")
    confirmation.end_dry_run(f"{_description(volume)} It is not a complete, retired volume.")
    reply = api.post("volumes", id, "restore", query={"force": "true"} if force else None)
    watched.show_answer(reply, as_json, watch)
    # The id may no longer exist now. The duplicate of a retired volume starts nothing.
    if watch and volume.get("duplicate_of") != "retired":
        watched.follow(watched.instance(api, volume["pod"] or id), timeout, as_json, ordered=True)


def _what_using_a_duplicate_means(volume: dict[str, Any]) -> str:
    pod, host = volume["pod"], volume["agent"]
    text = f"{_description(volume)}\n{host} becomes the recorded host"
    if volume["duplicate_of"] == "retired":
        return (
            f"{text} of what {pod} has left there, which stays retired. {pod} itself does not"
            " change. The data on both hosts is kept."
        )
    text += f" of {pod}."
    if volume["path"]:
        text += (
            f" If {host} is a clone, its data lacks all that {pod} has written since the cloning."
            f" If a stamp shows that the data is older, {pod} does not start (volume-mismatch)"
            " until you accept that data or choose other data."
        )
    return f"{text}\nMake sure that {pod} no longer runs on the other host. The data there is kept."


def _lost_writes(volume: dict[str, Any]) -> str:
    first, where = "", f"--to {volume['agent']}"
    if "replicated" in volume:
        first, where = "change svc.yml and ", f"--storage {volume['replicated']['storage']['name']}"
    return (
        f"{volume['gives_up']}. If you want the present data there, and not this volume's,"
        f" {first}type `holdfast pod move {volume['pod']} {where}` instead. A voter, as of etcd or"
        " ZooKeeper, must not forget what it has confirmed."
    )


def _what_restoring_means(api: Connection, volume: dict[str, Any], force: bool) -> str:
    pod, together = volume["pod"], volume.get("together")
    if together and not force:
        return (
            f"{_description(volume)}\n{', '.join(sorted(together))} left their data together, and"
            " return only together: ALL stop, and start on their previous volumes.\nTheir present"
            " volumes are kept as retired ones, which you can restore in the same way."
        )
    text = f"{_description(volume)}\n{pod} stops, if it runs, and starts on this volume."
    text += _what_is_kept(api, volume)
    if together:
        text += (
            f"\nWith --force, {pod} returns ALONE, although {', '.join(sorted(together))} left"
            " their data together. Instances that run may overwrite this volume with their data."
        )
    if volume["state"] == "foreign":
        text += "\nIf another installation still uses this volume, it is cut off from it."
    return f"{text}\n{_lost_writes(volume)}" if "gives_up" in volume else text


def _what_is_kept(
    api: Connection, volume: dict[str, Any], snapshot: dict[str, Any] | None = None
) -> str:
    """Return lines on the volumes that its instance has now; "" without any."""
    listed = api.get("volumes").data
    present = [v for v in listed if (v["pod"], v["state"]) == (volume["pod"], "in-use")]
    if any(one.get("half_restored") for one in present):
        return "\nIts present volumes are half restored. They are kept until you destroy them."
    stays = volume.get("stays", ())
    if snapshot is not None:  # a scheduler of 0.11.0 does not tell, and returns only one
        others = [v["id"] for v in present if "replicated" in v and v["path"] != volume["path"]]
        stays = snapshot.get("stays", others)
    kept = ", ".join(f"{v['id']} {replicated.place(v)}" for v in present if v["id"] not in stays)
    told = kept and (
        f"\nNewer data is on {kept}. It is kept as a retired volume, which you can restore in the"
        " same way."
    )
    return told + "".join(
        f"\nIts volume {v['path']} ({v['id']}) is NOT returned. It stays in use with its present"
        " data, which may not fit."
        for v in present
        if v["id"] in stays
    )


@volumes.command("grow")
@click.argument("name", shell_complete=completes("volumes"))
@click.argument("size", type=Amount(MEGABYTES, 1), metavar="SIZE")
@click.option("--path", help="Path of the volume, if NAME has several.")
@confirmation.options("the same as the argument")
@confirmation.yes_option
@watched.watch_option
@watched.timeout_option
@output.json_option
@click.pass_obj
def grow_volume(
    api: Connection,
    name: str,
    size: int,
    path: str | None,
    yes: bool,
    watch: bool,
    timeout: float | None,
    as_json: bool,
) -> None:
    """Make the volume of NAME larger, to SIZE (MB, or as in 10GB), with its data.

    NAME is a volume, a pod instance, or a pod type for all its instances. They restart one after
    the other, those that are down first. To cancel this for those that still wait for space, give
    their present SIZE. Settings such as NODE_DISK do not change, and updates keep the larger size.

    Replicated volumes grow without a restart, and never shrink. On a terminal it asks first if
    their storage has less than SIZE free. --watch waits until their file systems are measured to be
    larger.
    """
    watched.check(watch, timeout)
    typed, name = name, snapshots.full_id(api, name)
    confirmation.check(name, also=[typed])
    confirmation.end_dry_run(lambda: _resizing(api, name, path, size))
    asks = not (yes or as_json) and output.is_at_terminal()
    named = growth_watch.in_use(api, name, path) if watch or asks else []
    before = growth_watch.replicated(named)
    if asks and (lack := _lack_of_room(before, size)):
        confirmation.ask(lack, f"Grow to {size} MB?", name, typed)
    watched.show_answer(api.post("volumes", name, "grow", query=_size(size, path)), as_json, watch)
    if not watch:
        return
    restarts = not before or before != named
    if before:
        began = monotonic()
        watched.follow(growth_watch.growth(api, before, size), timeout, as_json, ordered=True)
        if timeout is not None:
            timeout = max(round(timeout - (monotonic() - began), 1), 0.0)
    if restarts:
        watched.follow(growth_watch.restarts(api), timeout, as_json, ordered=True)


def _resizing(api: Connection, name: str, path: str | None, size: int) -> str:
    """Return what a new size means for each volume. Raises NotFound."""
    found = growth_watch.in_use(api, name, path)
    if not found:
        raise NotFound(f"{name} names no volume in use. `holdfast volumes list` shows all.")
    lines = [
        f"Volume {each['path']} of {each['pod']} keeps its data: {each['size']:g} MB -> {size} MB."
        for each in found
    ]
    if any("replicated" not in each and each["size"] != size for each in found):
        lines.append("Instances with local volumes restart for that, one after the other.")
    return "\n".join((*lines, _lack_of_room(growth_watch.replicated(found), size))).strip()


def _lack_of_room(found: list[growth_watch.Volume], size: int) -> str:
    """Return a warning if a storage has less free than its volumes are to have; else ""."""
    storages = [each["replicated"]["storage"] for each in found if each["size"] < size]
    for storage in storages:
        wanted, free = size * storages.count(storage), storage["free_mb"]
        if free is not None and wanted > free:
            return (
                f"Storage {storage['name']} has only {free} MB free, and you ask for {wanted} MB."
                " Once it is full, writes to all its volumes hang.\nThis cannot be undone: a"
                " replicated volume never shrinks."
            )
    return ""


@volumes.command("shrink")
@click.argument("name", shell_complete=completes("volumes"))
@click.argument("size", type=Amount(MEGABYTES, 1), metavar="SIZE")
@click.option("--path", help="Path of the volume, if NAME has several.")
@confirmation.options("the same as the argument")
@confirmation.yes_option
@click.pass_obj
@watched.orders(lambda api, *_arguments, **_options: growth_watch.restarts(api))
def shrink_volume(api: Connection, name: str, size: int, path: str | None, yes: bool) -> Reply:
    """Make the volume of NAME smaller, to SIZE (MB, or as in 10GB), with its data.

    Refused if the data does not fit well, and for a replicated volume. NAME is as in
    `holdfast volumes grow`.
    """
    typed, name = name, snapshots.full_id(api, name)
    if confirmation.is_needed(yes):
        if growth_watch.replicated(growth_watch.in_use(api, name, path)):
            raise Refused(f"A replicated volume cannot shrink. Nothing was changed of {name}.")
        confirmation.ask(_resizing(api, name, path, size), "Shrink it?", name, typed)
    return api.post("volumes", name, "shrink", query=_size(size, path))


def _size(size: int, path: str | None) -> dict[str, str]:
    return {"size": str(size), **({"path": path} if path else {})}


@volumes.command("forget")
@click.argument("name")
@confirmation.options("the same as the argument")
@confirmation.yes_option
@click.pass_obj
@output.orders
def forget_volumes(api: Connection, name: str, yes: bool) -> Reply:
    """Forget volumes and reservations on a machine that never returns. Destroys nothing.

    NAME is a volume, a reservation, or the pod instance that had it. If it is a quarantined volume,
    its pod instance starts without it. A replicated volume stays in its storage, also after an
    uninstall.
    """
    retired, listed = api.get("retired").data, api.get("volumes").data
    known = [each for one in retired for each in (one["reservation"], *one["volumes"])]
    typed, name = name, ids.expand(name, (*known, *(volume["id"] for volume in listed)))
    confirmation.check(name, also=[typed])
    if confirmation.is_needed(yes):
        left = [one for one in retired if name in _names_of(one)]
        if len(left) == 1:  # of several, the scheduler forgets none, and names them
            lost = max((_warnings(v) for v in listed if v["id"] in left[0]["volumes"]), default="")
            confirmation.ask(
                f"{_left(left[0])}{lost}\n{_IF_IT_RETURNS}", f"Forget {name}?", name, typed
            )
        for volume in listed if not left else ():
            if volume["id"] == name and volume["state"] == "quarantined":
                told = (
                    f"{_description(volume)} {volume['pod']} starts without it: on the volume that"
                    f" the scheduler state names, or else on an EMPTY one.{_warnings(volume)}"
                )
                confirmation.ask(told, f"Start {volume['pod']} without {name}?", name, typed)
            elif (
                volume["id"] == name and volume["state"] in _IF_FORGOTTEN and "replicated" in volume
            ):
                told = f"{_description(volume)}\n{_IF_FORGOTTEN[volume['state']]}"
                confirmation.ask(told, f"Forget {name}?", name, typed)
    confirmation.end_dry_run(f"{name} does not name exactly one retired volume or reservation.")
    return api.post("retired", name, "forget")


_STAYS = "It stays in its storage and takes space there, also after an uninstall."
_IF_FORGOTTEN = {
    "retired": _STAYS,
    "to-be-destroyed": f"A destruction that has begun cannot be undone. Else: {_STAYS}",
    "foreign": f"{_STAYS} An instance that waits only because of it starts EMPTY.",
    "missing": "What is left of it is not destroyed. This is refused while an instance has it.",
}
"""What it means for a replicated volume in each state."""

_IF_IT_RETURNS = (
    "Do this only if the machine never returns. If it does return, its volumes are quarantined:"
    " kept, not destroyed."
)


def _left(one: dict[str, Any]) -> str:
    kept = ", ".join(one["volumes"]) or "no volumes"
    return f"{one['pod']} left {kept} on agent {one['agent']} ({one['reason']})."


def _names_of(left: dict[str, Any]) -> list[str]:
    return [left["reservation"], left["pod"], *left["volumes"]]


def _description(volume: dict[str, Any]) -> str:
    what = f"Volume {volume['id']}, {output.megabytes(volume['size'])} {replicated.place(volume)}"
    if volume["pod"]:
        what += f", once of {volume['pod']}"
    text = f"{what}: {volume['state']}"
    if volume["age"] is not None:
        text += f" for {output.age(volume['age'])}"
    return text + (f" ({volume['reason']})." if volume["reason"] else ".")
