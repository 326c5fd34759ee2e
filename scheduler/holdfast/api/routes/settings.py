"""The route that lists the settings of the service."""

from typing import TypedDict

from fastapi import Response
from starlette.concurrency import run_in_threadpool
from starlette.exceptions import HTTPException

from holdfast.api.answers import as_json, documented, new_router, ok
from holdfast.api.context import Current
from holdfast.api.routes.endpoints import OwnAnswer
from holdfast.api.routes.known_settings import NOT_KNOWN, shown_settings
from holdfast.api.routes.setting_origins import SetInBody, hidden_variables, set_in
from holdfast.service.settings.listing import SettingBody, listing

router = new_router("configurations")


class SettingsBody(TypedDict):
    """The settings of a service. With `kept`, an update keeps those that it does not name.

    While a ready-made definition is `waiting` after an upgrade, they may be those of the scheduler,
    and not yet in force. `set_in` has the origin of the values that are not defaults.
    `hidden_variables` are the scheduler's own variables whose values are not in force.
    """

    settings: list[SettingBody]
    kept: bool
    waiting: bool
    set_in: dict[str, SetInBody]
    hidden_variables: list[str]


_COUNT: SettingBody = {
    "name": "NODE_COUNT",
    "type": "integer",
    "value": "5",
    "given": True,
    "hidden": False,
    "default": "3",
    "required": False,
    "one_of": [],
    "at_least": 3,
    "at_most": 9,
    "matches": "[0-9]",
    "description": "The number of servers",
}
_EXAMPLE: SettingsBody = {
    "settings": [_COUNT],
    "kept": True,
    "waiting": False,
    "set_in": {"NODE_COUNT": {"revision": 2, "cause": "update"}},
    "hidden_variables": ["NODE_COUNT"],
}


@router.get("/settings", responses=documented(ok(SettingsBody, example=_EXAMPLE), 400, 409))
async def show_settings(context: Current, own: OwnAnswer) -> Response:
    """List the settings of the service with their present values, except secret ones."""
    if own is not None:
        return own
    view = context.view
    present = await run_in_threadpool(shown_settings, context)
    if present is None:
        text = NOT_KNOWN.format(name=view.service.name)
        raise HTTPException(409, f"{text[0].upper()}{text[1:]}.")
    body: SettingsBody = {
        "settings": await run_in_threadpool(listing, present),
        "kept": context.many or present.keep,
        "waiting": view.ready_made_update_waits,
        "set_in": await run_in_threadpool(set_in, view.revisions, present),
        "hidden_variables": hidden_variables(context.settings or {}, present),
    }
    return as_json(body)
