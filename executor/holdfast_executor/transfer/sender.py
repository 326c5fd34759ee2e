"""The end on the source agent. It only reads its volumes.

After `hello`, the receiver sends the `digests` of its folders. Then each pass is:

    pass, and a `folder` with the listing of each that differs  ->
                                <-  want: a batch of files      } for each batch
    rsync, with the server's options; then ran                  ->
                                <-  copied; and after a scan, its new digests

When no folder differs after the last pass, `prove` and `proven` exchange the proofs.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from typing import Callable

from holdfast_executor.contract import stamp
from holdfast_executor.contract.transfer import (
    COPY,
    DIFFERENT,
    LAST_PASS,
    READY,
    VERIFY,
    Proof,
    Transfer,
)
from holdfast_executor.transfer import entries, file_systems, forecast, rsync
from holdfast_executor.transfer.faults import Failed, Interrupted, connection_lost, in_thread
from holdfast_executor.transfer.inventory import Inventory
from holdfast_executor.transfer.link import Message
from holdfast_executor.transfer.meeting import Keys, Links, connect
from holdfast_executor.transfer.meter import Meter
from holdfast_executor.transfer.reader import QUIET_MARGIN

NICE = 5
"""A third of the server's weight, and a lower priority of I/O where the disk has priorities."""
MOST_LAST_PASSES = 4


class Sender:
    """`wait_for_seal` returns when nothing can write to the volumes any more."""

    links: Links

    def __init__(self, transfer: Transfer, keys: Keys, wait_for_seal: Callable[[], None]) -> None:
        self._transfer, self._keys, self._wait_for_seal = transfer, keys, wait_for_seal
        self._inventory = Inventory(transfer.volumes, quiet=False)
        self._reader = self._inventory.reader
        self._pace = rsync.Pace(transfer.limit)
        self._meter = Meter(self._inventory, self._pace, transfer.limit)
        self._theirs: dict[bytes, bytes] = {}
        self._target_is_known = True
        self._checksum_rate = forecast.CHECKSUM_RATE
        self._switch = threading.Lock()

    def run(self) -> Proof:
        entries.leave_out(stamp.ATTRIBUTE)
        in_thread(self._interrupt_at_seal)
        in_thread(self._meter.run)
        meeting = in_thread(self._meet)
        in_thread(lambda: self._while_in_use(meeting)).join()
        meeting.join()
        with self._switch:
            self._reader.quiet = True
        return self._finish()

    def _interrupt_at_seal(self) -> None:
        self._wait_for_seal()
        self._reader.stopped.set()
        while True:
            with self._switch:
                if self._reader.quiet:
                    return
                rsync.kill_all()
            time.sleep(0.05)

    def _meet(self) -> None:
        transfer = self._transfer
        self.links = connect(transfer, self._keys)
        known = file_systems.are_known(self._inventory.roots)
        volumes = sorted(transfer.volumes)
        self.links.control.tell("hello", session=transfer.session, volumes=volumes, known=known)
        self._target_is_known = self.links.control.hear("hello").values["known"]
        self._inventory.with_holes = known and self._target_is_known
        self._hear_digests()

    def _while_in_use(self, meeting: threading.Thread) -> None:
        """Copy in passes until the seal. Only this thread and its children get a low priority."""
        os.nice(NICE)
        passes: list[float] = []
        with contextlib.suppress(Interrupted):
            while not self._reader.stopped.is_set():
                began = time.monotonic()
                self._meter.pass_began = began if passes else None
                self._scan()
                scan = time.monotonic() - began
                meeting.join()
                reading = self._copy(self._differing(), last=False)
                self._hear_digests()
                passes = [*passes[-forecast.MOST_PASSES :], time.monotonic() - began]
                self._meter.pass_began = None
                reading.join()
                self._reader.check()
                if len(passes) > 1:
                    self._estimate(passes[-1], scan)
                if self._meter.stage == COPY:
                    print(f"pass {len(passes)}: {passes[-1]:.2f} s", flush=True)
                    if forecast.is_ready(passes, scan):
                        self._meter.enter(READY)
                if self._meter.stage == READY:
                    self._reader.stopped.wait(forecast.rest(passes[-1], scan))

    def _estimate(self, last_pass: float, scan: float) -> None:
        inventory = self._inventory
        unread = inventory.unread() if self._target_is_known else inventory.totals.size
        self._meter.pause = forecast.measured_pause(last_pass, scan, unread, self._checksum_rate)

    def _finish(self) -> Proof:
        control, began = self.links.control, time.monotonic()
        self._meter.pass_began = None
        time.sleep(QUIET_MARGIN)
        self._meter.enter(LAST_PASS)
        self._scan()
        differing = self._differing()
        for _ in range(MOST_LAST_PASSES):
            reading = self._copy(differing, last=True)
            self._meter.enter(VERIFY)
            reading.join()
            self._scan()
            self._inventory.complete()
            self._hear_digests()
            differing = self._differing()
            if not differing:
                break
        else:
            control.tell("explain", self._listing(differing[0]))
            control.hear("fault")
        proof = self._inventory.proof()
        self.links.data.may_close = True
        control.tell("prove", proof=proof)
        if Proof(*control.hear("proven").values["proof"]) != proof:
            raise Failed(DIFFERENT, "the proofs of the two ends differ. Start the move again")
        print(f"last pass and proof: {time.monotonic() - began:.2f} s", flush=True)
        return proof._replace(size=self._inventory.totals.data)  # without holes, as in the progress

    def _scan(self) -> None:
        self._inventory.scan()
        self._meter.scanned()

    def _differing(self) -> list[bytes]:
        ours = self._inventory.digests()
        return [folder for folder, digest in ours.items() if self._theirs.get(folder) != digest]

    def _listing(self, folder: bytes) -> bytes:
        return entries.pack([folder, entries.pack_listing(self._inventory.listing(folder))])

    def _copy(self, folders: list[bytes], last: bool) -> threading.Thread:
        """Bring folders up to date. Return the thread that computes checksums meanwhile."""
        control = self.links.control
        control.tell("pass", last=last, folders=len(folders))
        for folder in folders:
            control.tell("folder", self._listing(folder))
        reading = in_thread(self._read)
        while (message := control.hear("want", "copied")).name == "want":
            self._send(message, last)
        self._meter.sending(0, 0)
        return reading

    def _read(self) -> None:
        began, before = time.monotonic(), self._reader.bytes_read
        with contextlib.suppress(Interrupted):  # the last pass reads the rest
            self._inventory.complete()
        size, took = self._reader.bytes_read - before, time.monotonic() - began
        if size > forecast.CHECKSUM_RATE:
            self._checksum_rate = size / took

    def _send(self, want: Message, last: bool) -> None:
        control = self.links.control
        root, names = entries.unpack(want.blob)
        if root not in self._inventory.roots or b"/../" in names:
            raise connection_lost("it asked for files outside the volumes")
        self._meter.sending(want.values["left"], want.values["size"])
        result = rsync.send(
            root,
            names,
            self.links.data,
            lambda options: control.tell("rsync", options=options),
            self._pace,
        )
        interrupted = not last and self._reader.stopped.is_set()
        control.tell("ran", result=result, interrupted=interrupted)

    def _hear_digests(self) -> None:
        fields = entries.unpack(self.links.control.hear("digests").blob)
        self._theirs = dict(zip(fields, fields))
