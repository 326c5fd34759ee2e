"""Corrects what conditions say of the data, for instances whose keys were shredded.

Records that are restored from an older copy can give an instance such a volume back.
"""

from dataclasses import replace

from holdfast.core.conditions.condition import Condition
from holdfast.core.instances.encryption import shredded_volumes
from holdfast.core.records.pods import Pod, Volume
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.view import View


def with_shredded_data(view: View, found: list[Condition]) -> list[Condition]:
    """Return the conditions, without a promise on data that nobody can read any more."""
    keys = view.shortage.keys
    if not any(each.shredded for each in keys.known.values()):
        return found
    return [_corrected(view, each) for each in found]


def _corrected(view: View, found: Condition) -> Condition:
    pods = filter(None, map(view.pods.get, found.instances))
    lost = [
        f"volume {volume.path} of {pod.name}" for pod in pods for volume in _shredded(view, pod)
    ]
    if not lost:
        return found
    text = (
        f"The data on {', '.join(lost)} is lost: its key was shredded. Restore newer records or a"
        " backup, or replace the instance."
    )
    return replace(found, other_data=text)


def _shredded(view: View, pod: Pod) -> list[Volume | ReplicatedVolume]:
    keys, replicated = view.shortage.keys, view.replicas.encrypted(pod.replicated)
    gone = (each for each, _ in replicated if (kept := keys.known.get(each.id)) and kept.shredded)
    return [*shredded_volumes(keys, pod.local_volumes), *gone]
