"""Judges encryption by the policies on the simulated volumes, and by where keys are."""

import base64
from collections.abc import Mapping

from holdfast.core.records.causes import CauseCode
from holdfast.secrets.sealing import KEYS
from holdfast.state.store import Writes
from holdfast_executor.contract.encryption import VolumeKey
from holdfast_executor.contract.launch import TaskLaunch
from tests.simulation.machine import Task
from tests.simulation.parts.moves.judge import MoveJudge


class EncryptionJudge(MoveJudge):
    """`policies` has the identifier of the key on each encrypted folder, by volume id. `asked` says
    of each volume whether svc.yml asked for encryption when it was first recorded. Agents have
    `refused` to encrypt some. `locked` is since when no scheduler can have the keys."""

    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        self.policies: dict[str, str] = {}
        self.asked: dict[str, bool] = {}
        self.refused: set[str] = set()
        self.copied: set[str] = set()
        """The volumes whose keys the records have lost, while the folder had them."""
        self.locked: float | None = None
        self._services = []
        """The definitions under which the next records may have been decided."""
        self._keys: set[bytes] = set()
        self._was_set_up: set[str] = set()
        self._retired: set[str] = set()

    def target(self, spec) -> None:
        self._services.append(spec)
        super().target(spec)

    def stored(self, writes: Writes) -> None:
        for path, data in writes:
            if path.startswith(KEYS):
                self._key_stored(path.removeprefix(KEYS), data)
            elif data is not None and path.startswith(("pods/", "moves/")):
                pod_type = path.partition("/")[2].rpartition("-")[0]
                held = data.get("reservation") or data.get("target") or {}
                for volume in held.get("volumes", ()):
                    asked = (s.encryption_of(pod_type, volume["path"]) for s in self._services)
                    self.asked.setdefault(volume["id"], all(asked))
            elif data is not None and path.startswith("retired/") and path not in self._retired:
                self._retired.add(path)
                self._left(data)
        del self._services[:-1]
        super().stored(writes)

    def _key_stored(self, volume: str, record) -> None:
        """KEY: a key goes only with a volume that may go."""
        if (record is None or record.get("shredded")) and not self._may_go(volume):
            self.violate("KEY", f"the key of {volume} is destroyed, and nobody has named that")

    def _left(self, record) -> None:
        """WAITS: no policy gives an instance an empty volume while its key is missing."""
        by_policy = record["reason"]["code"] == CauseCode.POLICY_REPLACE
        volumes = [each["id"] for each in record["former"]["reservation"]["volumes"]]
        known = self.locked is not None and self._clock.now > self.locked + 30.0
        if by_policy and known and any(each in self.policies for each in volumes):
            self.violate("WAITS", f"a policy has replaced the instance of {volumes[0]}")

    def launched(self, info, agent) -> None:
        """KEY: a key is stored before it is sent, and only sealed."""
        super().launched(info, agent)
        for key in TaskLaunch.decode(info["data"]).encryption:
            volume, _, secret = key.reference.partition(":")
            stored = self._records.raw.get(KEYS + volume, b"")
            lost = volume in self.copied or not self._records.raw
            if not (secret or stored or lost or self._may_go(volume)):
                self.violate("KEY", f"the key of {volume} is sent, but not stored")
            if key.key and base64.b64encode(key.key) in stored:
                self.violate("KEY", f"the key of {volume} is stored without a seal")

    def sets_up(self, volume: str, key: VolumeKey) -> None:
        """ANEW: a volume that has served is never set up again. KEY: each has its own."""
        if volume in self._was_set_up and self.data.on(volume).served:
            self.violate("ANEW", f"an empty folder in the place of {volume} is set up as new")
        elif key.key in self._keys and volume not in self._was_set_up:
            self.violate("KEY", f"{volume} gets the key of another volume")
        self._keys.add(key.key)
        self._was_set_up.add(volume)
        self.policies[volume] = key.identifier

    def opens(self, task: Task, unlocked: Mapping[str, bool]) -> None:
        """PLAIN: no task starts without encryption on a volume that was created to have it."""
        for volume, has_key in unlocked.items():
            if not has_key and (self.asked.get(volume) or volume in self.policies):
                self.violate("PLAIN", f"{task.id} starts on {volume} without its key")

    def _may_go(self, volume_id: str) -> bool:
        is_share = not any(agent.disks for agent in self.agents)
        empty = volume_id in self.refused and not self.data.on(volume_id).served and is_share
        return empty or super()._may_go(volume_id)
