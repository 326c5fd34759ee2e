"""Parses an answer of the master's operator API while it arrives, agent by agent.

That of ten thousand agents has tens of megabytes, and as a whole needs many times that memory.
"""

import codecs
import json
import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from holdfast.mesos.messages import Json

_AGENTS = re.compile(r'"get_agents"\s*:\s*\{\s*"agents"\s*:\s*\[')
_HEAD = 200
"""The agents are looked for within so many characters."""
_NEXT = re.compile(r"[\s,]*")
_DECODER = json.JSONDecoder()


def parse_answer(pieces: Iterable[bytes], of_agent: Callable[[Json], object]) -> Any:
    """Return the JSON with each agent replaced by the result of `of_agent`. Raises ValueError.

    Other threads run between two agents.
    """

    def read(found: Json) -> object:
        return of_agent(found) if "agent_info" in found else found

    more = codecs.iterdecode(pieces, "utf-8", "replace")
    text = _at_least(_HEAD, more)
    if (begin := _AGENTS.search(text, 0, _HEAD)) is None:
        return json.loads(text + "".join(more), object_hook=read)
    head, at, agents = text[: begin.end()], begin.end(), []
    while True:
        at = _NEXT.match(text, at).end()  # type: ignore[union-attr]
        if text.startswith("]", at):
            break
        try:
            agent, at = _DECODER.raw_decode(text, at)
        except json.JSONDecodeError:
            # Twice as much each time, so that a huge agent is not read again and again.
            if not (further := _at_least(len(text) - at + 1, more)):
                raise
            text, at = text[at:] + further, 0
        else:
            agents.append(read(agent))
    answer = json.loads(head + text[at:] + "".join(more), object_hook=read)
    (answer.get("get_state") or answer)["get_agents"]["agents"] = agents
    return answer


def _at_least(length: int, more: Iterator[str]) -> str:
    """Return the next pieces up to that length; less at the end."""
    parts: list[str] = []
    while length > 0 and (part := next(more, None)) is not None:
        parts.append(part)
        length -= len(part)
    return "".join(parts)
