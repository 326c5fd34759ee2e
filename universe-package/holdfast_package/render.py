"""Makes the Marathon app of a package in a repository, with the labels that Cosmos adds."""

import base64
import gzip
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from holdfast_cli.dcos_plugin.package_options import with_bare_numbers
from holdfast_cli.display import output
from holdfast_cli.start.dcos_package import (
    PackageError,
    default_options,
    fill_in,
    merged,
    read_object,
    read_options,
    wrong_options,
)

Places = Mapping[tuple[str, ...], str]
"""The start of a message about an option, by its path."""
NOWHERE: Places = {}

_PACKAGE_TYPE = "application/vnd.dcos.universe.package+json;charset=utf-8;version=v4"


def read_package(repository: Path) -> dict[str, Any]:
    """Return the only package of a repository. Raises PackageError if the file is not a
    repository.
    """
    expected = "a repository of one package, as `./package build FOLDER --url URL` writes it"
    match read_object(repository, expected):
        case {
            "packages": [
                {
                    "name": _,
                    "version": _,
                    "config": _,
                    "marathon": {"v2AppMustacheTemplate": _},
                } as package
            ]
        }:
            return dict(package)
    raise PackageError(f"{repository}: expected {expected}")


def options_in(file: Path | None) -> tuple[dict[str, Any], Places]:
    """Return the options in the file, and where it has each. Raises PackageError."""
    found = read_options(file)
    places = {path: f"{file}:{line}: " for path, line in found.lines.items()}
    return with_bare_numbers(found.value), places


def app(
    package: Mapping[str, Any],
    options: Mapping[str, Any],
    *,
    source: str,
    app_id: str | None = None,
    places: Places = NOWHERE,
) -> dict[str, Any]:
    """Return the Marathon app of a package from the repository `source`. Raises PackageError."""
    values = merged(default_options(package["config"]), options)
    wrong = [
        f"{places.get(path, '')}{'.'.join(path) or 'the options'}: {fault}"
        for path, fault in wrong_options(package["config"], values)
    ]
    if wrong:
        raise PackageError("\n".join(wrong))
    template = base64.b64decode(package["marathon"]["v2AppMustacheTemplate"]).decode()
    found, unset = fill_in(template, {**values, "resource": package.get("resource", {})})
    if unset:
        raise PackageError(f"the app's template uses undefined names: {', '.join(unset)}")
    labels = {**found.get("labels", {}), **_labels(package, options, source)}
    wrong = [name for name, value in labels.items() if not isinstance(value, str)]
    if wrong:
        raise PackageError(f"labels must be texts: {', '.join(wrong)}")
    found |= {**({"id": app_id} if app_id else {}), "labels": labels}
    _warn_of_foreign_secrets(found)
    return found


def _warn_of_foreign_secrets(app: Mapping[str, Any]) -> None:
    """DC/OS gives the secret a/b only to the app /a, and to the apps below /a."""
    for secret in app.get("secrets", {}).values():
        name, path = app.get("id", "").strip("/"), secret.get("source", "")
        folder, _, last = path.strip("/").rpartition("/")
        if folder and not f"{name}/".startswith(f"{folder}/"):
            output.warn(
                f"DC/OS does not let the service {name} read the secret {path}, so its scheduler"
                f" would not start. Store the secret as {name}/{last}"
            )


def installed(labels: Mapping[str, str]) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the package and the options that Cosmos keeps in the labels of an app. Raises
    PackageError.
    """
    try:
        envelope = json.loads(base64.b64decode(labels["DCOS_PACKAGE_DEFINITION"]))
        data = base64.b64decode(envelope["data"])
        if envelope["metadata"].get("Content-Encoding") == "gzip":
            data = gzip.decompress(data)
        return json.loads(data), json.loads(base64.b64decode(labels["DCOS_PACKAGE_OPTIONS"]))
    except (KeyError, TypeError, ValueError, OSError, EOFError) as error:
        raise PackageError(
            f"the labels DCOS_PACKAGE_DEFINITION and DCOS_PACKAGE_OPTIONS cannot be read"
            f" ({error!r}); expected them as `dcos package install` sets them"
        ) from None


def _labels(package: Mapping[str, Any], options: Mapping[str, Any], source: str) -> dict[str, str]:
    """Return the labels that Cosmos adds to every app, to identify the installed package later."""
    envelope = {"metadata": {"Content-Type": _PACKAGE_TYPE, "Content-Encoding": "gzip"}}
    data = base64.b64encode(gzip.compress(json.dumps(package).encode(), mtime=0)).decode()
    return {
        "DCOS_PACKAGE_NAME": package["name"],
        "DCOS_PACKAGE_VERSION": package["version"],
        "DCOS_PACKAGE_SOURCE": source,
        "DCOS_PACKAGE_OPTIONS": base64.b64encode(json.dumps(options).encode()).decode(),
        "DCOS_PACKAGE_DEFINITION": base64.b64encode(
            json.dumps({**envelope, "data": data}).encode()
        ).decode(),
    }
