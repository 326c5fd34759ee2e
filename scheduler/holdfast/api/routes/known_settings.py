"""Finds the settings of a running service, and those that an update keeps."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.api.auth.access import caller_role
from holdfast.api.auth.credentials import Role
from holdfast.api.context import Context
from holdfast.service.encode import with_all_keys
from holdfast.service.hosted import Hosted
from holdfast.service.recipe import unpack
from holdfast.service.redact import looks_secret, shown_pairs, without_url_logins
from holdfast.service.settings.present import PresentSettings, hiding_secrets, present_settings
from holdfast.service.shown_definition import ShownDefinition, shown_definition

NOT_KNOWN = (
    "the scheduler does not know the settings of {name}: the service was installed or last updated"
    " with other variables than the scheduler has. Give all settings once, in a file: `holdfast"
    " update start SVC_YML --env-file FILE`. `holdfast describe` shows what runs"
)
NOT_KEPT = (
    "the scheduler has not kept the value of {names}: it may be secret, or is too long. Give it"
    " again, or an empty one for the default"
)


@dataclass(frozen=True, slots=True)
class Known:
    """The `values` that a definition gets for the variables that an update does not name.

    `missing` are those that it must name, because their values were not kept. `lost` says that
    settings must be kept, and are not known at all.
    """

    values: Mapping[str, str] = field(default_factory=dict)
    missing: frozenset[str] = frozenset()
    lost: bool = False


def keeps(context: Context) -> bool:
    """Return whether `-o` was used on a single service, so that all updates keep its settings."""
    present = None if context.many else context.view.present_settings
    return present is not None and present.keep


def known_settings(context: Context, name: str = "", keep: bool = False) -> Known:
    """Return the variables that the service of the request, or else that of `name`, was added or
    last updated with.

    A single service has them only with `keep`, or after an update with it. Else it has those of the
    scheduler's ready-made definition while that waits: the update that the scheduler advises must
    not reset them.
    """
    if context.many:
        return Known(_of_hosted(context.source.view.hosted.get(context.service or name)))
    own, present = context.settings or {}, context.view.present_settings
    if not (keep or keeps(context)):
        return Known(own if context.view.ready_made_update_waits else {})
    if present is None:
        return Known(lost=True)
    if present.withheld and not present.at_hand:
        recipe = unpack(context.view.revisions[-1].recipe) if context.view.revisions else None
        own = recipe.environment if recipe else {}
    secrets = {name: own[name] for name in present.withheld if name in own}
    return Known({**present.values, **secrets}, frozenset(present.withheld).difference(secrets))


def _of_hosted(hosted: Hosted | None) -> Mapping[str, str]:
    if hosted is None:
        return {}
    if caller_role.get() is Role.OPERATOR:
        return hosted.environment
    shown = shown_to_caller(hosted).environment  # the route hides those with names of secrets
    return {
        key: value if looks_secret(key) else shown[key] for key, value in hosted.environment.items()
    }


def shown_settings(context: Context) -> PresentSettings | None:
    """Return the settings of the request's service as the caller may see them; None if unknown."""
    if not context.many:
        view = context.view
        return (kept := view.present_settings) and hiding_secrets(kept, with_all_keys(view.service))
    hosted = context.source.view.hosted.get(context.service or "")
    if hosted is None:
        return None
    present = present_settings(hosted.yaml, hosted.environment)
    if caller_role.get() is Role.OPERATOR:
        return present
    shown = shown_to_caller(hosted).environment
    # The name of a service is in the paths of its secrets, and is no secret.
    return present.hiding(
        [n for n, v in present.values.items() if v not in (shown[n], hosted.name)]
    )


def shown_to_caller(hosted: Hosted) -> ShownDefinition:
    """Return what the caller may see. Operators get a svc.yml that they can send again."""
    if caller_role.get() is Role.OPERATOR:
        return ShownDefinition(without_url_logins(hosted.yaml), shown_pairs(hosted.environment))
    return shown_definition(hosted.yaml, hosted.environment)
