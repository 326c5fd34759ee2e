"""Lists settings for the API and the command line."""

from typing import TypedDict

from holdfast.service.settings.present import PresentSettings


class SettingBody(TypedDict):
    """A setting. `value` is what the definition gets: its own if it is `given`, else `default`.

    Both are null if there is none. A `hidden` value is secret, and null, too.
    """

    name: str
    type: str
    value: str | None
    given: bool
    hidden: bool
    default: str | None
    required: bool
    one_of: list[str]
    at_least: float | None
    at_most: float | None
    matches: str | None
    description: str


def listing(present: PresentSettings) -> list[SettingBody]:
    """Return the declared settings in the order of the file, then other variables that are set."""
    return [
        {
            "name": setting.name,
            "type": setting.type.value,
            "value": None if setting.name in present.withheld else value.text or None,
            "given": value.given,
            "hidden": setting.name in present.withheld,
            "default": value.default or None,
            "required": setting.required,
            "one_of": list(setting.one_of),
            "at_least": setting.at_least,
            "at_most": setting.at_most,
            "matches": setting.matches or None,
            "description": setting.description,
        }
        for setting, value in present.listed()
    ]
