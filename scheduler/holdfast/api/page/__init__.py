"""Serves the web page: scripts that show the answers of the API, and send its commands."""

import base64
import hashlib
from pathlib import Path
from typing import Annotated, Any, TypedDict

from fastapi import Request, Response
from fastapi.responses import RedirectResponse
from starlette.staticfiles import StaticFiles
from starlette.types import Scope

from holdfast.api.answers import IS_PUBLIC, Example, as_json, new_router, ok
from holdfast.api.auth.access import caller, caller_role
from holdfast.api.context import Current

FOLDER = Path(__file__).parent / "files"


def _inline_script() -> str:
    """Return the hash of the one script in the HTML, which loads the page again if a file fails."""
    page = (FOLDER / "index.html").read_bytes()
    script = page.partition(b"<script>")[2].partition(b"</script>")[0]
    return f"'sha256-{base64.b64encode(hashlib.sha256(script).digest()).decode()}'"


HEADERS = {
    "content-security-policy": f"default-src 'none'; script-src 'self' {_inline_script()};"
    " style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none';"
    " frame-ancestors 'self'; require-trusted-types-for 'script'; trusted-types 'none'",
    "cache-control": "no-cache",  # else an old script could meet a new scheduler
    "referrer-policy": "same-origin",
    "x-content-type-options": "nosniff",
}


class _Files(StaticFiles):
    async def get_response(self, path: str, scope: Scope) -> Response:
        scope[IS_PUBLIC] = True
        return await super().get_response(path, scope)

    def file_response(self, *args: Any, **kwargs: Any) -> Response:
        response = super().file_response(*args, **kwargs)
        response.headers.update(HEADERS)
        return response


FILES = _Files(directory=FOLDER)
router = new_router("access", prefix="")


class CallerBody(TypedDict):
    """`name` is `anonymous` of who sent no credentials; `role` is `read-only` or `operator`."""

    name: Annotated[str, Example("ann")]
    role: Annotated[str, Example("operator")]


@router.get("/", include_in_schema=False)
async def show_page(context: Current, request: Request) -> Response:
    name = "services.html" if context.service is None else "index.html"
    return await FILES.get_response(name, request.scope)


@router.get("/v1/caller", responses={200: ok(CallerBody)})
async def show_caller() -> Response:
    """Who sent the request, and the role that is."""
    return as_json({"name": caller.get(), "role": caller_role.get()})


@router.get("/v1/login", include_in_schema=False)
async def log_in() -> Response:
    """Lead an operator back to the page. Browsers ask anybody else for a password, and send it with
    all that follows in its folder. No endpoint of a service can have this name."""
    return RedirectResponse("../", 303)
