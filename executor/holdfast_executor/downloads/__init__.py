"""Downloads, proves and caches `uris`. The executor imports only `runner`."""

ENV_DOWNLOADS = "HOLDFAST_DOWNLOADS"
"""Gives the program its list. All users could read credentials in its arguments."""

PROGRESS, NOTE, WARNING, USES = "progress", "note", "warning", "uses"
FAILED, FULL = "failed", "full"
"""The first words of the lines that the program writes for the executor."""

RENEW_SECONDS = 900.0
"""How often an executor sets the time of the cached files that it uses."""
