"""Keeps text from becoming markup at its receiver: notifications quote the output of tasks.

Telling Apprise that a body is plain text is not enough. It does not escape titles, restores tags
for Telegram, makes mentions of escaped text for Discord, and passes text unchanged to chats that
read all text as Markdown.
"""

import re
from collections.abc import Set

BREAK = "\u200b"
"""A space without width: readers do not see it, and parsers do not read across it."""

EXACT = frozenset({"mailto", "json", "xml", "form", "pagerduty", "slack"})
"""Schemes of Apprise that get the text unchanged: Apprise escapes it, or nothing renders it."""

ALWAYS_MARKDOWN = frozenset({"discord", "guilded", "mmost", "revolt", "zulip"})
"""Schemes of Apprise whose services render Markdown in plain text, too."""

_ACTIVE = re.compile(
    r"""
      <(?=[^\s=])                   # a tag, a link or a mention
    | &(?=\#?\w+;|lt|gt)            # an entity, which could be decoded to a tag
    | \](?=[(\[:])                  # a link or an image
    | (?<![A-Za-z0-9])@(?=\S)       # a mention, but no mail address
    | @(?=everyone|here|&?\d+>)     # Discord finds these inside words, too
    """,
    re.VERBOSE,
)
_MARKDOWN = re.compile(r"[\\*_~`|\[]|^[#>]", re.MULTILINE)


def inert(text: str) -> str:
    """Return text that looks the same, but has no tags, links with another label, or mentions."""
    return _ACTIVE.sub(rf"\g<0>{BREAK}", text)


def for_apprise(text: str, schemes: Set[str], plain: bool) -> str:
    """Return a text for a service; `plain` if Apprise sends it without escapes."""
    if plain and schemes & ALWAYS_MARKDOWN:
        return _MARKDOWN.sub(r"\\\g<0>", inert(text))
    return text if schemes & EXACT and (plain or "mailto" in schemes) else inert(text)


def title_for_apprise(title: str, schemes: Set[str], plain: bool) -> str:
    """Return a title for a service. For workflows of Slack, Apprise escapes only the body."""
    return for_apprise(title, schemes - {"slack"}, plain)
