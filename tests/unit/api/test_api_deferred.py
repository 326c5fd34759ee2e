"""What the scheduler leaves undone until somebody asks the API."""

import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import requests
from fastapi import FastAPI, Response
from starlette.types import ASGIApp

from holdfast.api.answers import new_router
from holdfast.api.server.deferred import DeferredApp
from tests.unit.api.serving import serving


def one_route() -> FastAPI:
    router = new_router()

    @router.get("/next/{number}")
    async def following(number: int) -> Response:
        return Response(str(number + 1))

    app = FastAPI()
    app.routes.extend(router.routes)
    return app


@pytest.mark.slow
def test_the_command_imports_no_routes() -> None:
    code = "import sys, holdfast.daemon.main; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert "holdfast.daemon.leading" in done.stdout.split()
    later = {"fastapi", "holdfast.api.app", "jwt", "wsproto", "cryptography.x509"}
    later.add("starlette.requests")
    assert not later & set(done.stdout.split())


def test_requests_wait_for_the_one_application() -> None:
    began, may_end, made = threading.Event(), threading.Event(), []

    def make() -> ASGIApp:
        began.set()
        assert may_end.wait(30)
        made.append(one_route())
        return made[-1]

    with serving(DeferredApp(make)) as url, ThreadPoolExecutor(3) as pool:
        assert not began.is_set()
        asked = [pool.submit(requests.get, f"{url}/v1/next/{n}", timeout=30) for n in range(3)]
        assert began.wait(30)
        may_end.set()
        assert [each.result().text for each in asked] == ["1", "2", "3"]
    assert len(made) == 1
