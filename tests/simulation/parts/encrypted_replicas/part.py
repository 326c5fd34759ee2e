"""Replicated volumes are encrypted, and the local ones beside them. It needs `Storage`."""

from holdfast.core import operator_commands as od
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.errors import CommandOutcome
from tests.simulation.parts.encrypted_replicas.agent import Encrypting
from tests.simulation.parts.encrypted_replicas.faults import OF_CONVERSIONS
from tests.simulation.parts.encrypted_replicas.judge import KeyJudge
from tests.simulation.parts.encryption.part import Keys, after
from tests.simulation.parts.replicated.judge import id_of


def _is_pending(world, machines, condition) -> bool:
    """svc.yml has changed, or an instance has the plain data of another installation."""
    used = {id_ for pod in world.newest.view.pods.values() for id_ in pod.replicated_volume_ids}
    images = (each for each in world.storage.cluster.images.values() if id_of(each) in used)
    is_adopted = world.judge.foreign and any(not each.content.policy for each in images)
    return is_adopted or after("other_encryption", "restored_in_update")(world)


CAUSES = {
    ConditionCode.ENCRYPTION_PENDING: _is_pending,
    ConditionCode.VOLUME_KEY_MISSING: after("short_secret"),
}


class EncryptedReplicas(Keys):
    faults, causes = OF_CONVERSIONS, CAUSES
    agent_layer = Encrypting

    def begin(self) -> None:
        self.key_judge = KeyJudge(self.world)

    def storing(self, writes) -> None:
        self.key_judge.stored(writes)

    def shred(self, id_: str) -> None:
        key, volume = (
            self.world.newest.ledger.keys.known.get(id_),
            self.world.newest.view.replicas.volumes[id_],
        )
        was_named = id_ in self.judge.ordered

        def answered(told) -> None:
            result = told.result()
            if result.outcome is CommandOutcome.DONE and key is not None:
                self.key_judge.shredded.add(key.identifier)
                self.seen.add("a shredded key")
                self.key_judge.judge_shredded()
            elif "has the same key" in str(result.body):
                self.seen.add("the key of a clone is kept")

        if (
            answer := self.world.order(od.CommandVerb.VOLUMES_DESTROY, id_, shred=True)
        ) is not None:
            answer.add_done_callback(answered)
        if volume.left is None and not was_named and not self.world.newest.ledger.moves:
            self.judge.ordered.discard(id_)  # that order names nothing that may go

    def heal(self) -> None:
        super().heal()
        for image in self.world.storage.cluster.images.values():
            for content in (image.content, *(each for _, each in image.snapshots.values())):
                content.policy, content.hidden = content.hidden or content.policy, ""

    def look_at_the_end(self) -> None:
        self.key_judge.at_the_end()
