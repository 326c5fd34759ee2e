"""Finds what Apprise would silently misread in the URL of a mail route."""

import re
from collections.abc import Iterator
from urllib.parse import unquote

_LOGIN = re.compile(r"\A\w+://[^/?]*@|[?&](?:user|pass)=[^&]*")
_ODD_MAILBOX = re.compile(r"[^\0-~][\w.+-]{0,64}@")
_WITHOUT_KEY = re.compile(r"&[^=&]*(@|%40)")


def mail_doubts(url: str) -> Iterator[str]:
    """Yield warnings, none of which shows a part of the URL."""
    if not url.startswith("mailto"):
        return
    if not unquote("".join(_LOGIN.findall(url))).isascii():
        yield "mail cannot be sent with a login that is not ASCII; use another"
    if _ODD_MAILBOX.search(unquote(_LOGIN.sub("", url))):
        why = "Apprise cuts or drops a mail address with a letter that is not ASCII"
        yield f"{why}, so its mail goes astray; use an alias"
    keys = re.findall(r"[?&;](to|cc|bcc)=", url.lower())
    if len(keys) > len(set(keys)) or _WITHOUT_KEY.search(url.partition("?")[2]):
        yield "some recipients get no mail; write them in one `to=`, with commas between them"
