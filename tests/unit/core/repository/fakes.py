"""The two ports, in memory."""

import hashlib
from contextlib import contextmanager
from datetime import UTC, datetime

from holdfast.agent.backup.rules import steps, upkeep
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.manifest import SavedVolume
from holdfast.agent.backup.rules.work import Commands, Mode, Work

FOLDER = "shop/db-0/nightly"
DAY = 24 * 3600


def leaving_unread(blocks, length):
    """Yield the blocks. Those within the first `length` bytes pass as an `UnreadBlock`."""
    for block in blocks:
        length -= len(block)
        yield memoryview(block) if length >= 0 else block


class Folder:
    """As restic, it stores no block again that its `index` names. `changes` counts its writes."""

    def __init__(self, folder, instance):
        self.folder, self.instance = folder, instance
        self.exists, self.deletes, self.is_full = False, True, False
        self.saved, self.index, self.blocks, self.corrupt = {}, set(), set(), set()
        self.parts_read, self.changes = [], 0
        self.on_the_way = list

    def snapshots(self):
        return [snapshot for snapshot, _ in self.saved.values()] if self.exists else None

    def create(self):
        self.exists = True

    def needed(self):
        return {block for _, blocks in self.saved.values() for block in blocks}

    def is_whole(self):
        return self.needed() <= self.index <= self.blocks

    def size(self):
        return sum(map(len, self.blocks))

    def read_part(self, part, parts):
        self.parts_read.append((part, parts))
        self.instance.time += self.instance.seconds_per_part
        bad = {b for b in self.corrupt if hashlib.sha256(b).digest()[0] % parts == part - 1}
        self.corrupt -= bad
        self.blocks -= bad
        return not bad

    def repair(self):
        self.changes += 1
        self.index = set(self.blocks)

    def has_blocks(self, snapshot):
        return self.index.issuperset(self.saved[snapshot][1])

    def length(self, snapshot):
        return sum(map(len, self.saved[snapshot][1]))

    def save(self, _file, tags, blocks):
        if self.is_full:
            raise Failed("full", FailureCode.FULL)
        taken = list(blocks)
        self.changes += 1
        self.blocks |= set(taken) - self.index
        self.index |= set(taken)
        time = datetime.fromtimestamp(self.instance.now(), UTC).isoformat()
        id_ = hashlib.sha256(time.encode()).hexdigest()
        self.saved[id_] = ({"id": id_, "time": time, "tags": list(tags)}, taken)
        return id_[:8]

    def read(self, snapshot, _file):
        for block in self.on_the_way(self.saved[snapshot][1]):
            if block in self.corrupt or block in self.needed() - self.blocks:
                raise Failed("a block cannot be read", FailureCode.DAMAGED)
            yield block

    def stream(self, snapshot, file, unread):
        return leaving_unread(self.read(snapshot, file), unread)

    def forget(self, snapshots):
        self.changes += 1
        for id_ in snapshots if self.deletes else ():
            del self.saved[id_]

    def prune(self):
        if not self.needed() <= self.index:
            raise Failed("a backup lacks blocks", FailureCode.DAMAGED)
        self.index &= self.needed()
        self.blocks &= self.needed()


class Instance:
    """It saves `rows`, and is its own target: that has `filled` with the command `filled_by`."""

    installation = "framework-1"

    def __init__(self):
        self.time, self.seconds_per_part = 1_800_000_000.0, 0
        self.folders, self.asked, self.noted = {}, [], {}
        self.rows = [b"one", b"two"]
        self.marked, self.filled, self.filled_by, self.failure = False, None, None, None
        self.files, self.links, self.amiss = True, [], []
        self.lines = []
        self.stages = []
        self.reported = ""
        self.own = self.repository(FOLDER)

    def do(self, mode=Mode.BACK_UP, *, volume="first", **fields):
        commands = {"command": "dump", "restore": "load"}
        commands |= {key: fields.pop(key) for key in Commands._fields if key in fields}
        work = Work(mode, "shop", "nightly", "db", 0, 1, FOLDER, Commands(**commands))
        work = work._replace(volumes=(SavedVolume(volume, "data", 50),), data=(volume,))
        if mode in (Mode.RESTORE, Mode.CHECK_RESTORE):
            work = work._replace(backup_id=self.backups()[-1].id)
        return steps.carry_out(work._replace(**fields), self)

    def backups(self):
        return upkeep.listed(self.own)

    def repository(self, folder):
        return self.folders.setdefault(folder, Folder(folder, self))

    def now(self):
        self.time += 1
        return self.time

    def say(self, text):
        self.asked.append((text, None))

    def begin(self, stage, done=int, total=0):
        self.stages.append((stage, done, total))

    def ask(self, command, variables):
        self.asked.append((command, variables))
        return int(command == "false"), "its last line"

    def is_half_restored(self):
        return self.marked

    @contextmanager
    def data(self):
        yield iter(self.rows)
        if self.failure:
            raise self.failure

    def has_files(self):
        return self.files

    def links_out(self):
        return self.links

    def restarted(self):
        return ()

    def failed_lines(self):
        return self.lines

    def noticed(self):
        return self.amiss

    def notes(self):
        return self.noted

    @contextmanager
    def restoring(self):
        self.marked = True
        yield self
        self.marked = False

    @contextmanager
    def testing(self, length, downloads=False):
        self.tested = length, downloads
        yield self

    def result(self):
        return self.reported

    def fill(self, command, blocks, _variables):
        self.filled_by = command
        self.filled = [next(blocks)] if command == "head" else list(blocks)
        return sum(map(len, self.filled))

    def run(self, _key, _command, _variables):
        if self.failure:
            raise self.failure
