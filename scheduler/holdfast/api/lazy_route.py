"""A route that FastAPI builds at its first request, or for the OpenAPI document.

Building one makes validators for its parameters and answers. For all routes together, that would
be a large part of the scheduler's start.
"""

from collections.abc import Callable
from typing import Any

from fastapi.routing import APIRoute
from starlette.routing import compile_path


class LazyRoute(APIRoute):
    """Has only what a request for another path looks at, until anything else is asked of it."""

    def __init__(self, path: str, endpoint: Callable[..., Any], **options: Any) -> None:
        self._unbuilt = (endpoint, options)
        self.path = path
        self.path_regex = compile_path(path)[0]

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") or (unbuilt := vars(self).get("_unbuilt")) is None:
            raise AttributeError(name)
        endpoint, options = unbuilt
        vars(self).update(vars(APIRoute(self.path, endpoint, **options)), _unbuilt=None)
        return getattr(self, name)
