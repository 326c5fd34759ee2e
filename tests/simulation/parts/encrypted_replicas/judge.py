"""Judges encryption by the policies on the simulated images, and by where keys are."""

import json
from collections import defaultdict

from holdfast.core.instances.encryption import EncryptionState, encryption_state_of
from holdfast.core.records.replicated import REPLICATED_FOLDER
from holdfast.secrets.sealing import KEYS
from holdfast.service.instance_names import type_of
from holdfast.state.store import Writes
from tests.simulation.parts.replicated.judge import id_of
from tests.simulation.parts.replicated.storage import Content


class KeyJudge:
    """Its rules also count on old and on rebuilt records."""

    def __init__(self, world) -> None:
        self._world = world
        self.local: dict[str, Content] = defaultdict(Content)
        self.shredded: set[str] = set()
        """The identifiers of the keys that the scheduler has called destroyed."""
        self._asked: dict[str, bool] = {}
        self._services = []
        self._served: set[str] = set()
        self._keys: dict[bytes, str] = {}

    def _violate(self, rule: str, text: str) -> None:
        self._world.judge.violate(rule, text, always=True)

    def _images(self):
        return {id_of(image): image for image in self._world.storage.cluster.images.values()}

    def stored(self, writes: Writes) -> None:
        """KEY: a key goes only when its image has gone, or with a volume that was named."""
        world = self._world
        self._services = [*self._services[-3:], world.target, world.newest.ledger.service]
        for path, data in writes:
            id_ = path.rpartition("/")[2]
            if path.startswith(KEYS) and (
                data is None or data.get("shredded") or data.get("dropped")
            ):
                is_named = data is not None and data.get("shredded") and id_ in world.judge.ordered
                image = self._images().get(id_)
                if image is not None and image.content.policy and not is_named:
                    self._violate("KEY", f"the key of {id_} is destroyed, and its image is kept")
            elif path.startswith(REPLICATED_FOLDER) and data is not None and not data["created"]:
                asked = (
                    s.encryption_of(type_of(data["pod"]), data["path"]) for s in self._services
                )
                self._asked.setdefault(
                    id_, all(asked) and not (data["source"] or {}).get("volume_id")
                )

    def sets_up(self, id_: str, content: Content, key) -> None:
        """ANEW: a volume that has served is never set up again. KEY: only a clone shares one."""
        if id_ in self._served and content.hidden:
            self._violate("ANEW", f"an empty folder on {id_} is set up as new")
        if self._keys.setdefault(key.key, id_) != id_ and "@" not in key.reference:
            self._violate("KEY", f"{id_} gets the key of another volume")
        content.policy = key.identifier

    def opens(self, task, id_: str, content: Content, has_key: bool) -> None:
        """PLAIN: no task starts without encryption on a volume that was created to have it."""
        self._served.add(id_)
        if not has_key and (content.policy or self._asked.get(id_)):
            self._violate("PLAIN", f"{task.id} starts on {id_} without its key")

    def judge_shredded(self) -> None:
        """SHRED: once the scheduler says so, no place has the key, under whichever name."""
        world = self._world
        raw = (
            json.loads(data) for path, data in world.records.raw.items() if path.startswith(KEYS)
        )
        kept = {each["identifier"] for each in raw if each.get("sealed")}
        kept |= {each.identifier for each in world.keys.places.folder.files.values() if each.sealed}
        if kept & self.shredded:
            self._violate(
                "SHRED", f"the key {min(kept & self.shredded)} is said to be gone, and is not"
            )

    def at_the_end(self) -> None:
        """PROVEN: just those volumes count as encrypted that are. COPY: their keys have one."""
        world, images = self._world, self._images()
        self.judge_shredded()
        copies = world.keys.places.copies()
        for id_, volume in world.newest.view.replicas.volumes.items():
            policy = images[id_].content.policy if id_ in images else ""
            if volume.left is None and (
                encryption_state_of(volume) is EncryptionState.ENCRYPTED
            ) != bool(policy):
                self._violate("PROVEN", f"{id_} is shown as {encryption_state_of(volume)}")
            is_own = policy and not (volume.encryption and volume.encryption.secret)
            if is_own and id_ not in world.judge.ordered:
                copy = copies.get(id_)
                if copy is None or copy.missing or copy.identifier != policy:
                    self._violate("COPY", f"without ZooKeeper, the key of {id_} is lost")
