"""Stands for Cosmos 0.6.3, the package manager of open DC/OS. It uses none of Holdfast's code.

Sources: PackageDefinitionRenderer.scala, ServiceUpdateHandler.scala and ServiceUninstaller.scala.
"""

import base64
import gzip
import json
import re
import threading
from functools import reduce

import jsonschema

from tests.packaging import marathon_api

_PACKAGE_TYPE = "application/vnd.dcos.universe.package+json;charset=utf-8;version=v4"


class CosmosError(Exception):
    """Its arguments are the type of the error, and the message."""


class Cosmos:
    """Each endpoint is a method. `get` sends a request with the user's token to Admin Router.

    With `changes_versions` an update takes the package of the repository, as in DC/OS Enterprise.
    """

    def __init__(self, marathon, get):
        self._marathon, self._get = marathon, get
        self._repositories = {}
        self.changes_versions = False
        self.ended = threading.Event()

    def capabilities(self, _asked):
        return {"capabilities": [{"name": "PACKAGE_MANAGEMENT"}]}

    def package_repository_add(self, asked):
        if asked["name"] in self._repositories:
            raise CosmosError("RepositoryAlreadyPresent", "Repository name is already present")
        got = self._get(asked["uri"])
        if not got.headers["Content-Type"].startswith("application/vnd.dcos.universe.repo+json"):
            raise CosmosError("UnsupportedContentType", got.headers["Content-Type"])
        self._repositories[asked["name"]] = (asked["uri"], got.json()["packages"])
        return self.package_repository_list({})

    def package_repository_delete(self, asked):
        del self._repositories[asked["name"]]
        return self.package_repository_list({})

    def package_repository_list(self, _asked):
        return {"repositories": [{"name": k, "uri": v[0]} for k, v in self._repositories.items()]}

    def package_describe(self, asked):
        return {"package": self._find(asked["packageName"])[1]}

    def package_render(self, asked):
        return {"marathonJson": render(*self._find(asked["packageName"]), asked.get("options", {}))}

    def package_install(self, asked):
        self._ask_marathon("POST", "", self.package_render(asked)["marathonJson"])
        return {"packageName": asked["packageName"], "appId": self._marathon.app["id"]}

    def package_list(self, _asked):
        if (app := self._marathon.app) is None:
            return {"packages": []}
        information = {"packageDefinition": self._installed(app["id"])[1]}
        return {"packages": [{"appId": app["id"], "packageInformation": information}]}

    def cosmos_service_update(self, asked):
        source, package, stored = self._installed(asked["appId"])
        if asked.get("packageVersion", package["version"]) != package["version"]:
            if not self.changes_versions:
                message = "Version Upgrades are an Enterprise DC/OS feature only"
                raise CosmosError("VersionUpgradeNotSupportedInOpen", message)
            source, package = self._find(package["name"])
        options = _merge({} if asked["replace"] else stored, asked.get("options", {}))
        target = f"{asked['appId']}?force=true&partialUpdate=false"
        done = self._ask_marathon("PUT", target, render(source, package, options))
        return {"package": package, "marathonDeploymentId": done["deploymentId"]}

    def package_uninstall(self, asked):
        package, app = self._installed(asked["appId"])[1], self._marathon.app
        assert "DCOS_COMMONS_UNINSTALL" in app["labels"]
        api = f"/service{app['id']}/{app['labels']['DCOS_COMMONS_API_VERSION']}"
        ids = self._get(f"{api}/state/frameworkId")
        if ids.status_code != 200:
            raise CosmosError("GenericHttpError", f"{ids.url}: {ids.status_code}")
        env = app["env"] | {"SDK_UNINSTALL": "true"}
        done = self._ask_marathon("PUT", f"{app['id']}?force=true", {"env": env})

        def is_complete():
            if self._marathon.deployment == done["deploymentId"]:
                return False
            plan, now = self._get(f"{api}/plans/deploy"), self._get(f"{api}/state/frameworkId")
            return plan.status_code == 200 and (now.status_code != 200 or now.json() == ids.json())

        def finish():
            while not self.ended.wait(1):
                if is_complete():
                    self._ask_marathon("DELETE", app["id"])
                    return

        threading.Thread(target=finish, daemon=True).start()
        result = {"packageName": package["name"], "packageVersion": package["version"]}
        return {"results": [result | {"postUninstallNotes": package["postUninstallNotes"]}]}

    def _find(self, name):
        for source, packages in self._repositories.values():
            for package in packages:
                if package["name"] == name:
                    return source, package
        raise CosmosError("PackageNotFound", f"Package [{name}] not found")

    def _installed(self, app_id):
        labels = self._ask_marathon("GET", app_id)["app"]["labels"]
        envelope = json.loads(base64.b64decode(labels["DCOS_PACKAGE_DEFINITION"]))
        package = json.loads(gzip.decompress(base64.b64decode(envelope["data"])))
        options = json.loads(base64.b64decode(labels["DCOS_PACKAGE_OPTIONS"]))
        return labels["DCOS_PACKAGE_SOURCE"], package, options

    def _ask_marathon(self, method, target, body=None):
        status, said = marathon_api.answer(self._marathon, method, f"/v2/apps{target}", body)
        if status >= 400:
            raise CosmosError("MarathonBadResponse", json.dumps(said))
        return said


def render(source, package, options):
    """Return the app. Its labels have only the options that were given, not the defaults."""
    values = _merge(_defaults(package["config"]), options)
    if not jsonschema.Draft4Validator(package["config"]).is_valid(values):
        raise CosmosError("JsonSchemaMismatch", "Options JSON failed validation")
    template = base64.b64decode(package["marathon"]["v2AppMustacheTemplate"]).decode()
    app = json.loads(_mustache(template, values | {"resource": package["resource"]}))
    envelope = {
        "metadata": {"Content-Type": _PACKAGE_TYPE, "Content-Encoding": "gzip"},
        "data": base64.b64encode(gzip.compress(json.dumps(package).encode(), mtime=0)).decode(),
    }
    labels = {
        "DCOS_PACKAGE_NAME": package["name"],
        "DCOS_PACKAGE_VERSION": package["version"],
        "DCOS_PACKAGE_SOURCE": source,
        "DCOS_PACKAGE_OPTIONS": base64.b64encode(json.dumps(options).encode()).decode(),
        "DCOS_PACKAGE_DEFINITION": base64.b64encode(json.dumps(envelope).encode()).decode(),
    }
    return _merge(app, {"labels": labels})


def _defaults(schema):
    below = schema.get("properties", {})
    return schema.get("default", {name: _defaults(inner) for name, inner in below.items()})


def _merge(below, above):
    if not (isinstance(below, dict) and isinstance(above, dict)):
        return above
    return below | {name: _merge(below.get(name), value) for name, value in above.items()}


def _mustache(template, values):
    def replace(tag):
        value = reduce(dict.__getitem__, (tag["section"] or tag["name"]).split("."), values)
        if tag["section"]:
            is_false = value is False or value == ""
            return _mustache(tag["body"], values) if is_false == (tag["kind"] == "^") else ""
        text = json.dumps(value)
        return text[1:-1] if isinstance(value, str) else text.removesuffix(".0")

    section = r"{{(?P<kind>[#^])(?P<section>[\w.-]+)}}(?P<body>.*?){{/(?P=section)}}"
    return re.sub(section + r"|{{(?P<name>[\w.-]+)}}", replace, template, flags=re.DOTALL)
