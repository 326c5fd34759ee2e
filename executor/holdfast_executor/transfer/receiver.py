"""The end on the target agent. `sender` describes the messages."""

from __future__ import annotations

import os
import threading
from functools import partial
from itertools import chain

from holdfast_executor.contract import stamp
from holdfast_executor.contract.transfer import DIFFERENT, Proof, Transfer
from holdfast_executor.transfer import disk, entries, file_systems, half_copy, rsync
from holdfast_executor.transfer.faults import Failed, cannot_store, connection_lost, in_thread
from holdfast_executor.transfer.inventory import Inventory
from holdfast_executor.transfer.link import Message
from holdfast_executor.transfer.meeting import Door, Keys, Links
from holdfast_executor.transfer.repair import Batch, Repair, first_difference


class Receiver:
    """Only this end writes to the target volumes."""

    links: Links

    def __init__(self, transfer: Transfer, keys: Keys) -> None:
        self._transfer, self._keys = transfer, keys
        self._inventory = Inventory(transfer.volumes, quiet=True)
        self._known = file_systems.are_known(self._inventory.roots)
        self._flushers = [file_systems.Flusher(root) for root in self._inventory.roots]
        self._in_use = True
        self._flushing: threading.Thread | None = None

    def run(self) -> Proof:
        inventory = self._inventory
        os.umask(0o022)
        if self._transfer.fresh:
            half_copy.require_empty(inventory.roots)
        for root in inventory.roots:
            half_copy.mark(root)
        # A sender before 0.18.0 lists the stamp of its source, and the proofs are only equal if the
        # target takes it. The scheduler has no stamp written on the target of such a sender.
        if any(map(half_copy.is_stamped, inventory.roots)):
            entries.leave_out(stamp.ATTRIBUTE)
        in_thread(lambda: disk.watch(inventory.roots))
        door = Door(self._transfer, self._keys)
        scanning = in_thread(inventory.scan)
        self.links = door.wait()
        self._greet()
        scanning.join()
        self._tell_digests()
        while (message := self.links.control.hear("pass", "explain", "prove")).name == "pass":
            self._pass(message.values["last"], message.values["folders"])
        if message.name == "explain":
            raise self._difference(message)
        return self._prove(Proof(*message.values["proof"]))

    def _greet(self) -> None:
        transfer, control = self._transfer, self.links.control
        control.tell("hello", known=self._known)
        theirs = control.hear("hello").values
        if (theirs["session"], theirs["volumes"]) != (transfer.session, sorted(transfer.volumes)):
            raise connection_lost("it belongs to another move, or has other volumes")
        self._inventory.with_holes = self._known and theirs["known"]

    def _pass(self, last: bool, folders: int) -> None:
        control, inventory = self.links.control, self._inventory
        repair = Repair(inventory)
        for _ in range(folders):
            folder, listing = entries.unpack(control.hear("folder").blob)
            repair.compare(folder, listing)
        self._copy(repair, last)
        repair.finish()
        control.tell("copied")
        if last and self._in_use and not self._known:
            inventory.forget()
        self._in_use = not last
        if folders or last:
            flushing = in_thread(self._flush)
            inventory.scan()
            inventory.complete()
            flushing.join()
        self._tell_digests()

    def _copy(self, repair: Repair, last: bool) -> None:
        batches = repair.batches()[::-1]
        left = sum(batch.size for batch in batches)
        accepting = None
        while batches:
            batch = batches.pop()
            if not self._fetch(batch, left, last):
                break
            left -= batch.size
            if accepting:
                accepting.join()
            accepting = in_thread(partial(repair.accept, batch))
            if batches and not (self._flushing and self._flushing.is_alive()):
                self._flushing = in_thread(self._flush)
        if accepting:
            accepting.join()

    def _fetch(self, batch: Batch, left: int, last: bool) -> bool:
        """Have rsync copy a batch. Return False if the sender gives up this pass."""
        control = self.links.control
        disk.require(batch.root, batch.growth())
        paths = (path for path, _ in entries.unpack_listing(batch.packed))
        names = b"".join(path[len(batch.root) - 1 :] + b"\0" for path in paths)
        control.tell("want", entries.pack([batch.root, names]), size=batch.size, left=left)
        options = control.hear("rsync").values["options"]
        received = rsync.Result(0, "")
        if options:
            received = rsync.receive(batch.root, options, self.links.data)
        ran = control.hear("ran").values
        if not ran["interrupted"]:
            rsync.check(rsync.Result(*ran["result"]), received, in_use=not last)
        return not ran["interrupted"]

    def _flush(self) -> None:
        for flusher in self._flushers:
            try:
                flusher.flush()
            except OSError as error:
                raise cannot_store(flusher.path, error) from None

    def _tell_digests(self) -> None:
        pairs = self._inventory.digests().items()
        self.links.control.tell("digests", entries.pack(chain.from_iterable(pairs)))

    def _difference(self, message: Message) -> Failed:
        folder, listing = entries.unpack(message.blob)
        ours, theirs = self._inventory.listing(folder), dict(entries.unpack_listing(listing))
        return Failed(
            DIFFERENT,
            f"{first_difference(folder, ours, theirs, self._inventory.with_holes)}. Stop what else"
            " writes to these volumes, or check the target's disk",
        )

    def _prove(self, theirs: Proof) -> Proof:
        proof = self._inventory.proof()
        if self._in_use or proof != theirs:
            raise Failed(DIFFERENT, "the proofs of the two ends differ. Start the move again")
        if self._flushing:  # a write error is reported to only one of the flushes
            self._flushing.join()
        for root in self._inventory.roots:
            half_copy.unmark(root)
        for link in self.links:
            link.may_close = True
        self.links.control.tell("proven", proof=proof)
        self.links.control.closed.wait(1.0)  # to close first could discard that message
        return proof
