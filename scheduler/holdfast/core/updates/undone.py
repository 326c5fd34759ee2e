"""Finds the changes of earlier updates that the start of a scheduler has undone by accident.

A scheduler that starts with a changed svc.yml or a changed variable gives the service its entire
definition, including the parts that are outdated. For example, an operator has raised the memory
with `holdfast update start`. Later the scheduler restarts with a new image in its old file. The
memory then returns to the old value. This module names such values for a warning, together with the
command that sets them again.

A *revision* is one entry in the history of the service's definitions. Its *recipe* has the
definition and the *settings*, which are the values of the variables in svc.yml.
"""

import shlex
from collections.abc import Sequence

from holdfast.core.records.revisions import Revision
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.service.changed_values import definition_values
from holdfast.service.encode import with_all_keys
from holdfast.service.model import ServiceSpec
from holdfast.service.recipe import Recipe, Undone, unpack
from holdfast.service.settings.present import PresentSettings, hiding_secrets

_MAX_NAMED = 6
"""How many undone values the warning names."""


def values_undone_by(
    start: SchedulerStart, previous_start: SchedulerStart | None, revisions: Sequence[Revision]
) -> Undone | None:
    """Return the values that the start has set back to an old state, or None if there are none.

    `previous_start` is that of the same scheduler. The last of the `revisions` is what the service
    ran before this start.

    A value counts as undone if all of this is true:

    1. It is the same as at the scheduler's previous start, so nobody has changed it on purpose.
    2. It differs from the value in the revision that this start replaces.
    3. An older revision had it.
    """
    if previous_start is None or not revisions:
        return None
    replaced = unpack(revisions[-1].recipe)
    if replaced is None:
        return None

    # Each of these maps a path in svc.yml to its value.
    new_values = definition_values(start.definition)
    previous_values = definition_values(previous_start.definition)
    replaced_values = definition_values(replaced.spec)
    stale_paths = []
    for path in sorted(new_values.keys() | replaced_values.keys()):
        is_unchanged_in_scheduler = new_values.get(path) == previous_values.get(path)
        if is_unchanged_in_scheduler and new_values.get(path) != replaced_values.get(path):
            stale_paths.append(path)
    if not stale_paths:
        return None

    # The third condition matters if the previous start was refused. Its values then never ran, so
    # they are new to the service although the scheduler had them before.
    unpacked = (unpack(revision.recipe) for revision in revisions[:-1])
    older = [recipe for recipe in unpacked if recipe is not None]
    older_values = [definition_values(recipe.spec) for recipe in older]
    undone_paths = [
        path
        for path in stale_paths
        if any(values.get(path) == new_values.get(path) for values in older_values)
    ]
    if not undone_paths:
        return None

    undone_settings = _undone_settings(start.settings, replaced, older)
    names = undone_settings or undone_paths
    more = f" and {len(names) - _MAX_NAMED} more" if len(names) > _MAX_NAMED else ""
    command = _command_to_set_again(undone_settings, replaced, revisions[-1].number)
    return Undone(", ".join(names[:_MAX_NAMED]) + more, command)


def _undone_settings(
    new: PresentSettings | None, replaced: Recipe, older: Sequence[Recipe]
) -> list[str]:
    """Return the settings that have changed back to their value in an older revision."""
    replaced_settings = replaced.settings()
    if new is None or replaced_settings is None:
        return []
    maybe_settings = (recipe.settings() for recipe in older)
    older_settings = [settings for settings in maybe_settings if settings is not None]
    names = {*new.names, *(setting.name for setting in new.declared)}
    # TASKCFG_ variables go into the tasks' environment without a declaration in svc.yml. So one
    # that the scheduler lacks is only found in the replaced revision.
    names.update(name for name in replaced_settings.names if name.startswith("TASKCFG_"))

    undone = []
    for name in sorted(names):
        value = new.filled_in(name)
        has_changed = value != replaced_settings.filled_in(name)
        if has_changed and any(settings.filled_in(name) == value for settings in older_settings):
            undone.append(name)
    return undone


def _command_to_set_again(names: Sequence[str], replaced: Recipe, revision_number: int) -> str:
    """Return a command that sets these settings again, or else a rollback to the revision."""
    settings = replaced.settings()
    if names and settings is not None:
        assignments = setting_assignments(settings, replaced.spec, names)
        if assignments:
            arguments = ["holdfast", "update", "start"]
            for assignment in assignments:
                arguments += ("-o", assignment)
            return shlex.join(arguments)
    return f"holdfast update rollback {revision_number}"


def setting_assignments(
    settings: PresentSettings, definition: ServiceSpec, names: Sequence[str]
) -> list[str]:
    """Return NAME=VALUE for each of these settings. Return [] if one of the values is secret."""
    public = hiding_secrets(settings, with_all_keys(definition))
    # `withheld` has the variables whose values are hidden.
    secret_names = set(public.withheld)
    secret_names.update(setting.name for setting in public.declared if setting.secret)
    if secret_names.intersection(names):
        return []
    # A setting that is not set has its default here.
    effective = {setting.name: value.text for setting, value in public.listed()}
    return [f"{name}={public.values.get(name) or effective.get(name, '')}" for name in names]
