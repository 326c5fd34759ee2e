"""Tells what is under way for an instance, and what that means by `activity_table.py`."""

from collections.abc import Container, Iterable, Mapping
from functools import cache
from typing import NamedTuple

from holdfast.core.instances.activity_signs import Records
from holdfast.core.instances.activity_table import (
    CANCEL,
    LASTING,
    NEEDS_STEPS,
    REFUSE,
    TABLE,
    WAIT,
    Activity,
    Answer,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.service.instance_names import type_and_index

HELD_UP = (WAIT, REFUSE)

EVERY = "*"
"""In an announcement, all instances that have no words of their own."""


class UnderWay(NamedTuple):
    """An `activity` of the instance `name`. In its `words`, `{it}` stands for the instance."""

    activity: Activity
    name: str
    words: str

    def about(self, subject: str = "it") -> str:
        return self.words.replace("{it}", subject)


def activities(records: Records, name: str, among: Iterable[Activity] = LASTING) -> list[UnderWay]:
    """Return what is under way for the instance, by the ledger or by a view."""
    pod = records.pods.get(name) or Pod(*type_and_index(name))
    found = []
    for each in among:
        if (sign := each.value.sign) is not None:
            words = sign(records, pod)
        else:
            told = records.announced.get(each.name, {})
            words = told.get(name, told.get(EVERY, ""))
        if words:
            found.append(UnderWay(each, name, words))
    return found


def announce(ledger: Ledger, activity: Activity, words: Mapping[str, str]) -> None:
    """Say for which instances an operation without a sign is under way now, and in which words.

    It is not stored, but outlasts an update. Instances that it releases are looked at again.
    """
    before = ledger.announced.get(activity.name, {})
    if words != before:
        ledger.announced = {**ledger.announced, activity.name: dict(words)}
        released = sorted(before.keys() - words.keys())
        for name in ledger.instance_names() if EVERY in released else released:
            ledger.changes.look_again(name)


def operations_need_steps(ledger: Ledger) -> bool:
    """Return whether an operation is under way that needs frequent steps of the core.

    This is true of each announced operation. No instance is inspected.
    """
    return any(ledger.announced.values()) or any(needs(ledger) for needs in NEEDS_STEPS)


@cache
def met_with(asker: Activity, *answers: Answer) -> tuple[Activity, ...]:
    """Return the activities to which the operation gives one of these answers."""
    return tuple(each for each in LASTING if TABLE.get((asker.name, each.name)) in answers)


def passes(asker: Activity, other: Activity) -> bool:
    """Return whether the operation goes on in spite of the other one, if that one is stalled."""
    return asker.value.repairs and other.value.gives_way


def obstacle(
    records: Records,
    asker: Activity,
    name: str,
    *answers: Answer,
    but: Container[Activity] = (),
    subject: str = "it",
    stalled: bool = False,
) -> str:
    """Return why the operation must leave the instance alone now; "" if it need not.

    By default it looks for WAIT and REFUSE. `but` are those that do not count in this case.
    `stalled` says that the instance fails, so that what is under way for it may never end.
    """
    among = (each for each in met_with(asker, *(answers or HELD_UP)) if each not in but)
    among = (each for each in among if not (stalled and passes(asker, each)))
    return next((each.about(subject) for each in activities(records, name, among)), "")


def cancelled_by(records: Records, own: Activity, name: str, but: Container[Activity] = ()) -> str:
    """Return why the operation has to end, because another one cancels it; "" if none does."""
    among = (e for e in LASTING if TABLE.get((e.name, own.name)) is CANCEL and e not in but)
    return next((each.about() for each in activities(records, name, among)), "")


class Anywhere:
    """Finds the obstacles of an operation on the whole service, and reads only what has changed."""

    def __init__(self, ledger: Ledger, asker: Activity, but: Container[Activity] = ()) -> None:
        self._ledger, self._changes = ledger, ledger.changes.follow()
        self._asker = asker
        self._found: dict[Activity, dict[str, str]] = {
            each: {} for each in met_with(asker, *HELD_UP) if each not in but
        }

    def obstacle(self, stalled: bool = False) -> str:
        """Return the first one; "" if there is none. `stalled` is as for the function."""
        ledger = self._ledger
        for name in self._changes:
            for words in self._found.values():
                words.pop(name, None)
            for each in activities(ledger, name, self._found) if name in ledger.pods else ():
                self._found[each.activity][name] = each.words
        self._changes.clear()
        for activity, found in self._found.items():
            told = ledger.announced.get(activity.name, found)
            if told and not (stalled and passes(self._asker, activity)):
                leaving = ledger.leaving()
                name = leaving.name if leaving and leaving.name in told else min(told)
                return UnderWay(activity, name, told[name]).about(name)
        return ""
