"""Finds the values of earlier updates that the start of a scheduler has taken back.

A start with a changed file or variable gives the service the scheduler's whole definition, with the
parts that are as old as before.
"""

import shlex
from collections.abc import Sequence

from holdfast.core.records.revisions import Revision
from holdfast.core.records.starts import SchedulerStart
from holdfast.service.changed_values import definition_values
from holdfast.service.encode import with_all_keys
from holdfast.service.model import ServiceSpec
from holdfast.service.recipe import Recipe, Undone, unpack
from holdfast.service.settings.present import PresentSettings, hiding_secrets

MOST_NAMED = 6


def undone_by(
    start: SchedulerStart, last: SchedulerStart | None, revisions: Sequence[Revision]
) -> Undone | None:
    """Return what has got an old value again, although the scheduler's own value has not changed.

    `last` is the former start of the same scheduler. The `revisions` end before this start.
    """
    former = unpack(revisions[-1].recipe) if revisions and last else None
    if former is None or last is None:
        return None
    new, own, ran = map(definition_values, (start.definition, last.definition, former.spec))
    paths = {p for p in new.keys() | ran.keys() if own.get(p) == new.get(p) != ran.get(p)}
    if not paths:
        return None
    # After a refused start, the scheduler's values may also be ones that never ran.
    earlier = list(filter(None, (unpack(each.recipe) for each in revisions[:-1])))
    had = [definition_values(each.spec) for each in earlier]
    returned = sorted(p for p in paths if any(values.get(p) == new.get(p) for values in had))
    if not returned:
        return None
    settings = _returned_settings(start.settings, former, earlier)
    names = settings or returned
    more = f" and {len(names) - MOST_NAMED} more" if names[MOST_NAMED:] else ""
    command = f"holdfast update rollback {revisions[-1].number}"
    present = former.settings()
    if settings and present and (pairs := assignments(present, former.spec, settings)):
        command = shlex.join(
            ["holdfast", "update", "start", *(w for p in pairs for w in ("-o", p))]
        )
    return Undone(", ".join(names[:MOST_NAMED]) + more, command)


def _returned_settings(
    new: PresentSettings | None, former: Recipe, earlier: Sequence[Recipe]
) -> list[str]:
    """Return the settings that have changed to a value of an earlier revision."""
    ran = former.settings()
    if new is None or ran is None:
        return []
    had = list(filter(None, (each.settings() for each in earlier)))
    known = new.names | {setting.name for setting in new.declared}
    return [
        name
        for name in sorted(known | {name for name in ran.names if name.startswith("TASKCFG_")})
        if new.filled_in(name) != ran.filled_in(name)
        if any(each.filled_in(name) == new.filled_in(name) for each in had)
    ]


def assignments(present: PresentSettings, spec: ServiceSpec, names: Sequence[str]) -> list[str]:
    """Return NAME=VALUE for each of these settings; nothing if one of the values is secret."""
    shown = hiding_secrets(present, with_all_keys(spec))
    secret = {*shown.withheld, *(each.name for each in shown.declared if each.secret)}
    if secret.intersection(names):
        return []
    values = {setting.name: value.text for setting, value in shown.listed()}
    return [f"{name}={shown.values.get(name) or values.get(name, '')}" for name in names]
