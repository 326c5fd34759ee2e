"""What goes wrong with backups, and what operators do with them, among the usual faults."""

import random
from collections.abc import Callable
from functools import partial

from holdfast.agent.backup.rules.work import Mode
from holdfast.core import operator_commands as od
from tests.simulation.faults import Fault
from tests.simulation.machine_faults import MACHINES
from tests.simulation.parts.backups.data import Content
from tests.simulation.parts.backups.job import Container, Defect, Job
from tests.simulation.parts.backups.repository import Fault as StorageFault
from tests.simulation.parts.backups.repository import Folder
from tests.simulation.parts.backups.services import TIMEOUT, Kind, settings_of
from tests.simulation.scheduler_faults import SCHEDULER
from tests.simulation.victims import chosen, seconds_of
from tests.simulation.world import World

Action = Callable[[World, int], None]

DEPLOYED = 15.0
"""By then the service runs, unless something has gone wrong."""


def _storage(fault: StorageFault, longest: float, world: World, pick: int) -> None:
    """Two of three begin only while a task is in the middle of its work."""

    def begin() -> None:
        world.log(f"the storage {fault.value}")
        world.backups.site.storage.faults[fault] = world.clock.now + seconds_of(pick, 5.0, longest)

    if pick % 3:
        world.backups.during_next_job(seconds_of(pick // 3, 0.0, 4.0), begin, skip=pick % 3 - 1)
    else:
        begin()


def _block(world: World, pick: int) -> tuple[Folder, bytes] | None:
    folders = world.backups.site.storage.folders.values()
    return chosen([(each, block) for each in folders for block in sorted(each.blocks)], pick)


def lose_block(world: World, pick: int) -> None:
    """As when a bucket expires old files."""
    if (found := _block(world, pick)) is not None:
        world.log(f"{found[0].name} loses {found[1][:30]!r}")
        found[0].lose(found[1], world.clock.now)


def corrupt_block(world: World, pick: int) -> None:
    if (found := _block(world, pick)) is not None:
        world.log(f"{found[0].name} corrupts {found[1][:30]!r}")
        world.backups.repository.corrupt(*found)


def wrong_password(world: World, pick: int) -> None:
    world.backups.site.wrong_password_until = world.clock.now + seconds_of(pick, 5.0, 120.0)


def another_installation(world: World, pick: int) -> None:
    """A service of the same name in another cluster backs up, and applies its `keep`."""
    own = [job.work for job in world.backups.site.jobs if job.work.mode is Mode.BACK_UP]
    busy = any(
        job.alive and job.installation == Container.installation for job in world.backups.site.jobs
    )
    if (work := chosen(own, pick)) is not None and not busy:  # it makes one backup at a time, too
        content = world.backups.site.data.on(f"the other cluster's {work.instance}")
        if not content.used:
            world.backups.site.data.start(content, ())
        commands = work.commands._replace(member="", command="dump", restore="load", prune="")
        work = work._replace(commands=commands, snapshot="command", keep={"last": 1})
        work = work._replace(data=(content.volume,), run=1 + pick % 3, timeout=60.0)
        Job(world.backups.site, work, content, Container())


def _command(defect: Defect, world: World, pick: int) -> None:
    name = chosen(world.pod_names(), pick)
    world.log(f"the commands of {name} {defect.value}")
    world.backups.site.defects[name] = (defect, world.clock.now + seconds_of(pick, 10.0, 400.0))


def agent_clock(world: World, pick: int) -> None:
    """The clock of an agent is wrong for a while, by up to an hour."""
    agent = chosen(world.agents, pick)
    agent.skew = seconds_of(pick, -1.0, 1.0) ** 3 * 3600.0
    world.log(f"the clock of {agent.hostname} is wrong by {agent.skew:+.0f} s")
    world.clock.after(seconds_of(pick // 3, 20.0, 200.0), partial(setattr, agent, "skew", 0.0))


def other_member(world: World, pick: int) -> None:
    """Another instance is the one that backs up for all, or none is."""
    world.backups.site.members = {f"db-{pick % 3}"}


def cut_job(world: World, pick: int) -> None:
    """The next task of a backup or a restore dies halfway."""

    def cut() -> None:
        for agent in world.agents:
            agent.end_jobs()

    world.backups.during_next_job(seconds_of(pick, 0.0, 5.0), cut, skip=pick % 2)


def replace_empty(world: World, pick: int) -> None:
    name = chosen(world.pod_names(), pick)
    world.order(od.CommandVerb.POD_REPLACE, name, empty=(name,), force=True)


def _first_content(world: World) -> Content:
    return next(job.content for job in world.backups.site.jobs)


def write_much(world: World, pick: int) -> None:
    _first_content(world).writes.append(b"many rows " * 500)


def outgrow_volume(world: World, pick: int) -> None:
    """Nothing enforces the size of a volume."""
    world.backups.content_of("db-0").writes.append(b"x" * (world.backups.settings.volume_mb << 20))


def change_secret(world: World, pick: int) -> None:
    world.secret.write(f"password {pick}".encode(), world.clock)


def wipe_volume(world: World, pick: int) -> None:
    """A clean-up deletes all data. The volume stays the same."""
    del _first_content(world).writes[1:]


def lose_index(world: World, pick: int) -> None:
    for folder in world.backups.site.storage.folders.values():
        folder.index.clear()


def change_count(world: World, pick: int) -> None:
    if world.backups.settings.kind is not Kind.SINGLE:
        world.backups.change(
            count=chosen([n for n in (1, 2, 3) if n != world.backups.settings.count], pick)
        )


def change_keep(world: World, pick: int) -> None:
    world.backups.change(keep=1 + world.backups.settings.keep % 3)


def add_preparation(world: World, pick: int) -> None:
    world.backups.change(prepares=True)


def change_server(world: World, pick: int) -> None:
    world.backups.change(server=f"run {pick}")


def change_method(world: World, pick: int) -> None:
    """The loader refuses `clone` for an encrypted volume."""
    methods = ("stop",) if world.keys else ("stop", "clone")
    world.backups.change(snapshot="" if world.backups.settings.snapshot else chosen(methods, pick))


TROUBLES: dict[str, Action] = {
    "storage_slow": partial(_storage, StorageFault.SLOW, 120.0),
    "storage_full": partial(_storage, StorageFault.FULL, 120.0),
    "storage_refuses": partial(_storage, StorageFault.REFUSES, 200.0),
    "storage_hangs": partial(_storage, StorageFault.HANGS, 400.0),
    "storage_freezes": partial(_storage, StorageFault.FREEZES, 400.0),
    "forget_fails": partial(_storage, StorageFault.KEEPS, 200.0),
    "read_cut": partial(_storage, StorageFault.CUTS, 120.0),
    "command_fails": partial(_command, Defect.FAIL),
    "command_hangs": partial(_command, Defect.HANG),
    "command_exceeds_memory": partial(_command, Defect.EXCEED_MEMORY),
    "command_rejects": partial(_command, Defect.REJECT),
} | {
    action.__name__: action
    for action in (
        lose_block,
        corrupt_block,
        wrong_password,
        another_installation,
        agent_clock,
        other_member,
        cut_job,
    )
}

COMMANDS: dict[str, Action] = {
    "backup_now": lambda world, pick: world.backups.operator.back_up(),
    "backup_verify": lambda world, pick: world.backups.operator.verify(pick),
    "backup_restore": lambda world, pick: world.backups.operator.restore(pick),
    "backup_delete": lambda world, pick: world.backups.operator.delete(pick),
    "backup_stop": lambda world, pick: world.backups.operator.stop(pick),
} | {
    action.__name__: action for action in (replace_empty, change_count, change_keep, change_method)
}

IN_SEQUELS: dict[str, Action] = {
    "command_misplaces": partial(_command, Defect.MISPLACE),
    "command_loses_line": partial(_command, Defect.LOSE_LINE),
}

IN_STORIES: dict[str, Action] = {
    "server_outlasts_grace": partial(_command, Defect.OUTLAST_GRACE),
    "command_ends_server": partial(_command, Defect.END_SERVER),
    "command_stops_reading": partial(_command, Defect.STOP_READING),
} | {
    action.__name__: action
    for action in (
        write_much,
        outgrow_volume,
        wipe_volume,
        lose_index,
        change_secret,
        add_preparation,
        change_server,
    )
}
"""No seed plans these: `test_stories.py` and `test_warnings.py` have them."""

OF_BACKUPS = TROUBLES | COMMANDS | IN_SEQUELS | IN_STORIES | {"wait": lambda world, pick: None}
"""The switches that only these seeds have."""

STORIES = (
    ("replace_empty", "backup_now"),
    ("replace_empty", "backup_verify", "backup_now"),
    ("lose_block", "backup_now"),
    ("replace_empty", "lose_block", "backup_now"),
    ("corrupt_block", "backup_verify", "backup_now"),
    ("another_installation", "backup_now"),
    ("forget_fails", "backup_now"),
    ("backup_now", "backup_delete"),
    ("backup_restore", "backup_now"),
    ("read_cut", "backup_restore"),
    ("cut_job", "backup_restore"),
    ("change_count", "backup_restore"),
    ("change_method", "backup_restore"),
    ("agent_clock", "backup_now", "backup_restore"),
)
OF_SHARDS = (("change_count", "backup_restore"), ("backup_now", "backup_restore"))
OF_STOPS = (("storage_freezes", "backup_now", "wait"), ("storage_hangs", "backup_now", "wait"))
"""Each seed has one of these: by chance alone they would be rare."""

SEQUELS = (
    ((20.0, "corrupt_block"), (150.0, "backup_now"), (170.0, "backup_now")),
    ((20.0, "command_misplaces"), (1.0, "backup_verify"), (15.0, "backup_restore")),
    ((20.0, "command_loses_line"), (1.0, "backup_now"), (20.0, "replace_empty")),
)
"""One seed of eleven goes on with one of these. Each step has the seconds since the one before."""

USUAL = sorted(
    {*SCHEDULER, *MACHINES, "pod_restart", "recover", "restore", "destroy", "drain", "host_closed"}
    - {"wears_out"}
)


def plan(seed: int) -> list[Fault]:
    """Return a first backup, a story among other commands, a few kinds of troubles, and the usual
    faults in one seed of two."""
    chance = random.Random(f"faults of backups {seed}")
    settings, stories = settings_of(seed), list(STORIES)
    stories += OF_SHARDS * 3 if settings.kind is Kind.SHARDS else ()
    stories += OF_STOPS * 3 if settings.snapshot == "stop" else ()
    kinds = list(chance.choice(stories))
    for kind in chance.choices(("backup_restore", *COMMANDS), k=chance.choice((0, 1, 1, 3))):
        kinds.insert(chance.randint(0, len(kinds)), kind)
    timed, at = [(DEPLOYED, "backup_now")], DEPLOYED
    for kind in kinds:
        before = timed[-1][1]
        at += chance.uniform(1.0, 5.0) if before in TROUBLES else chance.uniform(10.0, 45.0)
        at += 2 * TIMEOUT if kind == "wait" else 0.0
        timed.append((at, kind))
    troubles = chance.sample(sorted(TROUBLES), 3)
    usual = [chance.choice(("crash", "kill", "clock_jump")), *chance.sample(USUAL, 3)]
    for some, number in ((troubles, (0, 1, 1, 3)), (usual, (0, 0, 0, 1, 3, 8))):
        for kind in chance.choices(some, k=chance.choice(number)):
            near = chance.choice(timed)[0] + chance.uniform(-4.0, 10.0)
            timed.append((max(1.0, near), kind))
    at = max(timed)[0]
    for seconds, kind in SEQUELS[seed // 11 % len(SEQUELS)] if seed % 11 == 5 else ():
        at += seconds
        timed.append((at, kind))
    return [Fault(round(time, 2), kind, chance.randrange(10_000)) for time, kind in sorted(timed)]
