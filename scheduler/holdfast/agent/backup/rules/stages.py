"""The stages of the work on an agent, for the display of its progress."""

from __future__ import annotations

from enum import Enum


class Stage(str, Enum):
    """SAVE and READ count bytes, and CHECK counts parts of the repository. The values are sent."""

    OPEN = "open"
    CHECK = "check"
    BEFORE = "before"
    SAVE = "save"
    FINISH = "finish"
    KEEP = "keep"
    READ = "read"
    COMMAND = "command"
