"""Launches the probe under the real executor, serves its files, and receives its facts."""

import inspect
import secrets
import shlex
from pathlib import Path

from pydantic import TypeAdapter, ValidationError
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import FileResponse, Response
from starlette.routing import Route

from holdfast import programs
from holdfast.agent.ceph.dvdcli import MARK
from holdfast.doctor import probe
from holdfast.mesos import operations
from holdfast.mesos.messages import Json, Offer
from holdfast.runtimes.folder import RuntimeFolder
from holdfast_executor.contract import ARCHIVE_NAME
from holdfast_executor.contract.downloads import ENV_CACHE_DIR
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.start_command import start_command

CPUS, MEMORY_MB = 0.1, 128
"""What a launch needs. It takes up to one CPU, to unpack runtimes sooner."""
MOST_BYTES = 1 << 16
_STORE = ".doctor"
"""The folder in the sandbox that gets the runtimes, instead of the agent's cache."""
_CLEAN_UP = f"trap 'rm -rf {_STORE}' EXIT"
_FACTS = TypeAdapter(probe.Facts)


class Probes:
    """`app` must be served at `url`. `facts` has what the tasks have posted, by agent id."""

    def __init__(self, runtimes: RuntimeFolder) -> None:
        self._runtimes, self._archive = runtimes, programs.executor()
        self._files = {ARCHIVE_NAME: self._archive.content, **runtimes.artifacts()}
        self._agents: dict[str, str] = {}
        self.url = ""
        self.facts: dict[str, probe.Facts] = {}
        receive = Route("/facts/{token}", self._receive, methods=["POST"])
        self.app = Starlette(routes=[Route("/{name}", self._serve), receive])

    def launch(self, offer: Offer, framework_id: str) -> Json | None:
        """Return the operation, or None if the offer is too small. All ids are the agent's."""
        shares = [_half(offer, "cpus", CPUS, 1.0), _half(offer, "mem", MEMORY_MB, MEMORY_MB)]
        if None in shares:
            return None
        token, served = secrets.token_hex(16), self._runtimes.served(self.url)
        self._agents[token] = offer.agent_id
        files = {ARCHIVE_NAME: f"{self.url}/{ARCHIVE_NAME}", **(served.files() if served else {})}
        start = (
            f'export HOLDFAST_AGENT_CACHE="${{{ENV_CACHE_DIR}:-/var/tmp}}"\n'
            f'export {ENV_CACHE_DIR}="$PWD/{_STORE}"; mkdir {_STORE}; {_CLEAN_UP}\n'
            + start_command(self._archive.sha256, served)
        )
        program = (
            f"import sys; sys.path.append({ARCHIVE_NAME!r}); exec({inspect.getsource(probe)!r})"
        )
        command = shlex.join(("python3", "-IS", "-c", program, f"{self.url}/facts/{token}"))
        script = f'{_CLEAN_UP}; {command} "$HOLDFAST_AGENT_CACHE" {MARK.decode()}'
        uris = [{"value": url, "output_file": to, "extract": False} for to, url in files.items()]
        id_ = {"value": offer.agent_id}
        executor = {
            "type": "CUSTOM",
            "executor_id": id_,
            "framework_id": {"value": framework_id},
            "command": {"value": start, "uris": uris},
            "resources": shares,
        }
        task = {"name": "doctor", "task_id": id_, "agent_id": id_, "resources": shares}
        data = TaskLaunch(script, {}).encode()
        return operations.launch([{**task, "executor": executor, "data": data}])

    async def _serve(self, request: Request) -> Response:
        file = self._files.get(request.path_params["name"])
        if isinstance(file, Path):
            return FileResponse(file)
        return Response(file, 404 if file is None else 200)

    async def _receive(self, request: Request) -> Response:
        agent_id, body = self._agents.get(request.path_params["token"]), b""
        if agent_id is None:
            return Response(status_code=404)
        async for piece in request.stream():
            body += piece
            if len(body) > MOST_BYTES:
                return Response(status_code=413)
        try:
            self.facts[agent_id] = _FACTS.validate_json(body)
        except ValidationError:
            return Response(status_code=400)
        return Response()


def _half(offer: Offer, name: str, least: float, most: float) -> Json | None:
    """Return the share of the task or the executor. It never takes a service's reservation."""
    for each in offer.resources:
        if each.name == name and each.amount >= least and (each.role is None or each.is_static):
            return operations.portion(each.raw, min(each.amount, most) * 1000 // 2 / 1000)
    return None
