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


def two_routes() -> FastAPI:
    router = new_router()

    @router.get("/first")
    async def first() -> Response:
        return Response("first")

    @router.get("/second/{number}")
    async def second(number: int) -> Response:
        return Response(str(number + 1))

    app = FastAPI()
    app.routes.extend(router.routes)
    return app


@pytest.mark.slow
def test_the_command_imports_no_routes() -> None:
    code = "import sys, holdfast.daemon.main; print(*sys.modules); import rich"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert "holdfast.daemon.leading" in done.stdout.split()
    later = {"fastapi", "holdfast.api.app", "jwt", "rich", "wsproto", "cryptography.x509"}
    later.add("starlette.requests")
    assert not later & set(done.stdout.split())


def test_requests_wait_for_the_one_application() -> None:
    began, may_end, made = threading.Event(), threading.Event(), []

    def make() -> ASGIApp:
        began.set()
        assert may_end.wait(30)
        made.append(two_routes())
        return made[-1]

    with serving(DeferredApp(make)) as url, ThreadPoolExecutor(3) as pool:
        assert not began.is_set()
        asked = [pool.submit(requests.get, f"{url}/v1/second/{n}", timeout=30) for n in range(3)]
        assert began.wait(30)
        may_end.set()
        assert [each.result().text for each in asked] == ["1", "2", "3"]
    assert len(made) == 1


def test_a_request_builds_only_its_route() -> None:
    app = two_routes()
    with serving(app) as url:
        assert requests.get(f"{url}/v1/second/1", timeout=30).text == "2"
        assert ["dependant" in vars(route) for route in app.routes[-2:]] == [False, True]
        assert requests.post(f"{url}/v1/first", timeout=30).status_code == 405
