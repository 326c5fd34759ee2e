"""Stands for /v2/apps of Marathon as open DC/OS has it, without the feature `secrets`.

The statuses and the refusals are those that the real Marathon 1.11 gave for Holdfast's apps.
"""

import re
from urllib.parse import parse_qsl, urlsplit

_NAME = r"(([a-z0-9]|[a-z0-9][a-z0-9-]*[a-z0-9])\.)*([a-z0-9]|[a-z0-9][a-z0-9-]*[a-z0-9])"
_URI = r"([\w\-!.~'()*,;:$&+=?/\[\]@#]|%[0-9a-fA-F]{2})+"


def answer(marathon, method, target, body=None):
    """Return the status and the body of the answer."""
    url, app = urlsplit(target), marathon.app
    query, path = dict(parse_qsl(url.query)), url.path.removeprefix("/v2/apps")
    if (method, path) == ("POST", ""):
        if app is not None:
            return 409, {"message": f"An app with id [{app['id']}] already exists."}
        return _deploy(marathon, body, 201)
    if app is None or path.removesuffix("/tasks") != app["id"]:
        return 404, {"message": f"App '{path}' does not exist"}
    deployments = [{"id": marathon.deployment}] if marathon.deployment else []
    if method == "GET":
        status = {"tasksRunning": int(bool(marathon.url)), "deployments": deployments}
        return 200, {"app": app | status}
    if method == "DELETE" and path.endswith("/tasks"):
        return 200, {"tasks": marathon.kill()}
    if deployments and query.get("force") != "true":
        return 409, {"message": "App is locked by one or more deployments."}
    if method == "DELETE":
        return 200, marathon.deploy(None)
    if "version" not in body:
        return _deploy(marathon, body if query.get("partialUpdate") == "false" else app | body)
    if body.keys() - {"id", "version"}:
        return 422, {"message": "The 'version' field may only be combined with the 'id' field."}
    return _deploy(marathon, marathon.versions[body["version"]])


def _deploy(marathon, app, status=200):
    if details := [{"path": path, "errors": [error]} for path, error in _faults(app)]:
        return 422, {"message": "Object is not valid", "details": details}
    artifact = {"extract": True, "executable": False, "cache": False}
    fetch = [artifact | item for item in app["fetch"]]
    return status, marathon.deploy(app | {"id": f"/{app['id'].strip('/')}", "fetch": fetch})


def _faults(app):
    names = app["id"].strip("/").split("/")
    if not all(re.fullmatch(_NAME, name) for name in names):
        yield "/id", "must fully match regular expression"
    if names[-1] in ("restart", "tasks", "versions"):
        yield "/id", "must not end with a reserved keyword"
    if "" in app["env"]:
        yield "/env/keys", "must not be empty"
    if app.get("secrets"):
        yield "/secrets", "Feature secrets is not enabled."
    if not all(re.fullmatch(_URI, item["uri"]) for item in app["fetch"]):
        yield "/fetch", "URI has invalid syntax."
    is_single = app["labels"].get("MARATHON_SINGLE_INSTANCE_APP") == "true"
    if is_single and (app["instances"] > 1 or any(app["upgradeStrategy"].values())):
        yield "/upgradeStrategy", "must be 0 for a single instance"
