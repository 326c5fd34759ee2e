"""Volumes are encrypted. `Encryption` has local ones, and needs `Moves`."""

import random
from types import MappingProxyType

from holdfast.core import operator_commands as od
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.errors import CommandOutcome
from holdfast.core.instances.encryption import EncryptionState, encryption_state_of
from holdfast.secrets.sealing import KEYS
from holdfast_executor.contract import causes
from tests.simulation.part import Part
from tests.simulation.parts.encryption.agent import EncryptingAgent
from tests.simulation.parts.encryption.faults import OF_KEYS
from tests.simulation.parts.encryption.judge import EncryptionJudge
from tests.simulation.parts.encryption.places import VALUE, Places
from tests.simulation.scheduler import Scheduler

OF_THE_FOLDER = ("folder_away", "folder_hangs", "other_state_key")
COPY_SECONDS = 90.0


class KeyScheduler(Scheduler):
    def _keyring(self, core):
        """As the daemon, it makes none for a framework that has ended."""
        return None if core.has_ended else self.world.keys.places.keyring(self.store.load())


def after(*faults: str):
    """Return a lasting cause: one of these faults has happened."""
    return lambda world, *_: any(f"{fault}:" in line for line in world.trace for fault in faults)


class Keys(Part):
    """The places of keys, whichever kind of volume has them."""

    name = "keys"
    scheduler_layer = KeyScheduler

    def __init__(self, places: Places | None = None) -> None:
        self.places = places or Places(random.Random(0))

    @property
    def was_refused(self) -> bool:
        return causes.CANNOT_ENCRYPT in self.seen

    def heal(self) -> None:
        self.places.value, self.places.folder.away = VALUE, False
        self.places.rounds.go_on()
        for agent in self.world.agents:
            agent.can_encrypt, agent.fails_once = True, False

    def prove(self) -> None:
        """A brief run, too, leaves the scheduler the time to bring the folder up to date."""
        if self.world.is_brief and after(*OF_THE_FOLDER)(self.world):
            self.clock.run_until(self.clock.now + COPY_SECONDS)


class Encryption(Keys):
    faults = OF_KEYS
    agent_layer, judge_layer = EncryptingAgent, EncryptionJudge
    causes = MappingProxyType({ConditionCode.ENCRYPTION_PENDING: after("other_encryption")})

    def begin(self) -> None:
        self.shredded: set[str] = set()
        self.lost_policies: dict[str, str] = {}

    def shred(self, volume: str) -> None:
        """SHRED: once the scheduler says so, no place has the key, and none ever has it again."""

        def answered(told) -> None:
            if told.result().outcome is CommandOutcome.DONE:
                self.shredded.add(volume)
                self.seen.add("a shredded key")
                self._judge_shredded()

        in_use = volume in self.world.newest.ledger.index.instance_by_volume
        if (
            answer := self.world.order(od.CommandVerb.VOLUMES_DESTROY, volume, shred=True)
        ) is not None:
            answer.add_done_callback(answered)
        if in_use and not self.world.newest.ledger.moves:  # that order names nothing that may go
            self.judge.ordered.discard(volume)

    def _judge_shredded(self) -> None:
        for volume in self.shredded:
            copy = self.places.folder.files.get(volume)
            if b"sealed" in self.world.records.raw.get(KEYS + volume, b"") or (
                copy and copy.sealed
            ):
                self.judge.violate("SHRED", f"the key of {volume} is said to be gone, and is not")

    def heal(self) -> None:
        super().heal()
        self.judge.locked = None
        self.judge.policies |= self.lost_policies
        for volume, identifier in self.lost_policies.items():
            state = self.world.reports.states[volume]
            self.world.reports.states[volume] = state._replace(encrypted_with=identifier)

    def look_at_the_end(self) -> None:
        """PROVEN: just those volumes count as encrypted that are. COPY: their keys have one."""
        self._judge_shredded()
        for pod in self.world.newest.view.pods.values():
            for volume in pod.reservation.volumes if pod.reservation else ():
                is_so = volume.id in self.judge.policies
                if (encryption_state_of(volume) is EncryptionState.ENCRYPTED) != is_so:
                    self.judge.violate(
                        "PROVEN", f"{volume.id} is shown as {encryption_state_of(volume)}"
                    )
                if is_so and not volume.encryption.secret:
                    self._judge_copy(volume.id)

    def _judge_copy(self, volume: str) -> None:
        """The folder and the present state key must be enough."""
        kept = self.places.copies().get(volume)
        if kept is None or kept.missing or kept.identifier != self.judge.policies[volume]:
            self.judge.violate("COPY", f"without ZooKeeper, the key of {volume} is lost")
