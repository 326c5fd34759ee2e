"""Makes the requests that move a scheduler's Marathon app to this release, and back.

Cosmos changes the version of a package only in DC/OS Enterprise (ServiceUpdateHandler.scala), so
they go to Marathon itself. Each is a partial update: keys that it lacks keep their values, and
those that it has are replaced whole (AppConversion.scala).
"""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from holdfast_cli.start.dcos_package import PackageError, default_options, merged, read_object
from holdfast_package import render

Json = dict[str, Any]

_FILES = {
    "scheduler": re.compile(r"holdfast-scheduler-[-a-zA-Z0-9.]+\.pex"),
    "runtimes": re.compile(r"holdfast-runtimes-[-a-zA-Z0-9.]+\.tar"),
    "services": re.compile(r"holdfast-services-[-a-zA-Z0-9.]+\.tar\.gz"),
}


def read_app(path: Path) -> Json:
    """Return the app in a file from Marathon's API or from `dcos`. Raises PackageError."""
    expected = "a scheduler's app, from GET /v2/apps/ID or `dcos marathon app show ID`"
    found = read_object(path, expected)
    match found.get("app", found):
        case {"cmd": str(), "fetch": list(), "version": str()} as app:
            # `dcos` shows a secret that is a file as a variable without a name.
            app.get("env", {}).pop("", None)
            return dict(app)
    raise PackageError(f"{path} lacks `cmd`, `fetch` or `version`; expected {expected}")


def requests(
    app: Json, package: Json, options: Json, places: render.Places = render.NOWHERE
) -> dict[str, Json]:
    """Return the body of each request by the name of its file. Raises PackageError."""
    former = _FILES["scheduler"].search(app["cmd"])
    if former is None:
        raise PackageError("`cmd` of the app starts no holdfast-scheduler-VERSION.pex")
    if former[0] == _name(package, "scheduler"):
        raise PackageError(
            f"the app already runs {former[0]}; expected the app from before the upgrade"
        )
    if "DCOS_PACKAGE_NAME" in app.get("labels", {}):
        changes = _of_package(app, package, options, places)
    elif options:
        raise PackageError("the app was not installed as a package, so it has no options")
    else:
        changes = _of_own_app(app, package)
    scheduler = _name(package, "scheduler")
    before, _, after = changes["cmd"].rpartition(scheduler)
    return {
        "upgrade.json": changes,
        "roll-back.json": {**changes, "cmd": f"{before}{scheduler} --roll-back{after}"},
        "former.json": {"version": app["version"]},
    }


def _uri(package: Json, kind: str) -> str:
    try:
        return str(package["resource"]["assets"]["uris"][kind])
    except KeyError:
        raise PackageError(f"resource.json of the package has no assets.uris.{kind}") from None


def _name(package: Json, kind: str) -> str:
    return _uri(package, kind).rpartition("/")[2]


def _of_own_app(app: Json, package: Json) -> Json:
    """Return `cmd` and `fetch` with the files of the package in place of the former ones.

    Checks of /v1/health are removed: Marathon does not replace a scheduler that fails them.
    """
    cmd, fetch = app["cmd"], [dict(item) for item in app["fetch"]]
    for kind, pattern in _FILES.items():
        if pattern.search(cmd):
            cmd = pattern.sub(_name(package, kind), cmd)
        for item in fetch:
            if pattern.search(item["uri"]):
                item["uri"] = _uri(package, kind)
                if "destPath" in item:
                    item["destPath"] = pattern.sub(_name(package, kind), item["destPath"])
    if all(item["uri"] != _uri(package, "scheduler") for item in fetch):
        raise PackageError("`fetch` of the app has no holdfast-scheduler-VERSION.pex")
    checks = [each for each in app.get("healthChecks", ()) if each.get("path") != "/v1/health"]
    return {"cmd": cmd, "fetch": fetch, "healthChecks": checks}


def _of_package(app: Json, package: Json, options: Json, places: render.Places) -> Json:
    """Return what the package changes in the app. What was edited in Marathon stays."""
    former, stored = render.installed(app["labels"])
    if former["name"] != package["name"]:
        raise PackageError(f"the app is of the package {former['name']}, not {package['name']}")
    source = app["labels"].get("DCOS_PACKAGE_SOURCE", "")
    before = render.app(former, stored, source=source)
    kept = _changed(default_options(former["config"]), default_options(package["config"]))
    stored = merged(kept, stored)
    try:
        after = render.app(package, merged(stored, options), source=source, places=places)
    except PackageError as error:
        raise PackageError(
            f"The options do not fit {package['name']} {package['version']}. Give those that"
            f" change with --options:\n{error}"
        ) from None
    if after["id"] != before["id"]:
        raise PackageError("the options change the name of the service; leave service.name out")
    if app["cmd"] != before["cmd"] or _uris(app) != _uris(before):
        raise PackageError(
            "`cmd` or `fetch` of the app was edited in Marathon, and the upgrade would undo that."
            " Use options of the package for it first; `./package render` shows their effect"
        )
    changes = {key: value for key, value in after.items() if value != before.get(key)}
    for key in ("env", "labels"):
        changes[key] = _with_changes(app.get(key, {}), before.get(key, {}), after.get(key, {}))
    return changes


def _changed(former: Json, present: Json) -> Json:
    """Return the former defaults of the options that have another default now."""
    found = {}
    for name, value in former.items():
        if isinstance(value, dict) and isinstance(present.get(name), dict):
            if inner := _changed(value, present[name]):
                found[name] = inner
        elif present.get(name, value) != value:
            found[name] = value
    return found


def _uris(app: Json) -> list[str]:
    return [item["uri"] for item in app["fetch"]]


def _with_changes(
    present: Mapping[str, Any], before: Mapping[str, Any], after: Mapping[str, Any]
) -> Json:
    """Return `present` with the differences from `before` to `after`."""
    kept = {name: value for name, value in present.items() if name in after or name not in before}
    return kept | {name: value for name, value in after.items() if value != before.get(name)}
