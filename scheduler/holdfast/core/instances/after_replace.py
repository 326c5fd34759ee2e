"""Restarts dependent pods after a replacement or a move."""

from dataclasses import replace

from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod


def owe_restarts(ledger: Ledger, replaced: Pod, event: str = "was replaced") -> list[str]:
    """Record for each instance concerned that it is to be restarted; their names.

    Stored with the record that says that the replacement is over, so that neither is lost.
    """
    types = {spec.type: spec for spec in ledger.service.pods}
    rules = types[replaced.type].after_replace if replaced.type in types else ()
    concerned = {rule.restart for rule in rules if rule.concerns(replaced.index)}
    cause = Cause(CauseCode.PEER_REPLACED, f"restarted since {replaced.name} {event}")
    names = []
    for name in ledger.instance_names():
        pod = ledger.pods.get(name)
        if pod is not None and pod.type in concerned and name != replaced.name and pod.tasks:
            ledger.put_pod(replace(pod, restart=cause))
            names.append(name)
    return names
