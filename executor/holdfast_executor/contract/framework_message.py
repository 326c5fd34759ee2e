"""The envelope of framework messages between scheduler and executor: a kind, and what it requires.

Release 0.2.0 looks only for the key of the kind. So a message that requires more than 0.2.0 has
goes under another key.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Collection
from typing import Any

from holdfast_executor.contract import features

_LATER = "_v3"


def encode(kind: str, body: object, requires: Collection[str]) -> str:
    """Return the message as base64 text, for the JSON field `data` of a MESSAGE."""
    key = kind if features.OF_0_2_0.issuperset(requires) else kind + _LATER
    document = {key: body, features.REQUIRES: sorted(requires)}
    return base64.b64encode(json.dumps(document).encode()).decode("ascii")


def decode(kind: str, data: str) -> dict[str, Any]:
    """Return the body of a message of that kind.

    Raises ValueError for any other data, and for an unknown feature or key.
    """
    document = json.loads(base64.b64decode(data, validate=True))
    if not isinstance(document, dict):
        raise ValueError("expected an object")
    features.check_required(document)
    key = kind + _LATER if kind + _LATER in document else kind
    features.check_keys(document, (key, features.REQUIRES))
    body = document.get(key)
    if not isinstance(body, dict):
        raise ValueError(f"expected an object under {kind}")
    return body
