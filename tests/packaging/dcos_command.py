"""Stands for `dcos`, with the commands that docs/upgrading.md uses. Source: dcos-core-cli 2.2.

Usage: dcos_command.py FOLDER ARGUMENTS. The folder has cluster.json, repositories and plugins.
"""

import hashlib
import io
import json
import os
import sys
import tomllib
import zipfile
from pathlib import Path
from urllib.request import ProxyHandler, Request, build_opener


def main(folder, words):
    config = json.loads((folder / "cluster.json").read_text())
    url, token = config["core.dcos_url"], config["core.dcos_acs_token"]
    headers = {"Authorization": f"token={token}", "Content-Type": "application/json"}
    apps = f"{url}/service/marathon/v2/apps"
    get = build_opener(ProxyHandler({})).open
    match words:
        case ["config", "show", name]:
            print(config[name])
        case ["marathon", "app", "show", app]:
            print(json.dumps(json.load(get(Request(f"{apps}{app}", headers=headers)))["app"]))
        case ["marathon", "app", "update", *flags, app] if flags in ([], ["--force"]):
            target = f"{apps}{app}{'?force=true' if flags else ''}"
            done = json.load(get(Request(target, sys.stdin.buffer.read(), headers, method="PUT")))
            print(f"Created deployment {done['deploymentId']}")
        case ["package", "repo", "remove", name]:
            (folder / f"{name}.repository").unlink()
        case ["package", "repo", "add", "--index=0", name, repository]:
            with (folder / f"{name}.repository").open("xb") as file:
                file.write(get(repository).read())
        case ["package", "install", name, "--cli", "--yes"]:
            (repository,) = folder.glob("*.repository")
            (package,) = json.loads(repository.read_text())["packages"]
            binary = package["resource"]["cli"]["binaries"]["linux"]["x86-64"]
            content = get(binary["url"]).read()
            assert package["name"] == name
            assert hashlib.sha256(content).hexdigest() == binary["contentHash"][0]["value"]
            zipfile.ZipFile(io.BytesIO(content)).extractall(folder / name)
        case [name, *_] if (folder / name).is_dir():
            (command,) = tomllib.loads((folder / name / "plugin.toml").read_text())["commands"]
            program = folder / name / command["path"]
            program.chmod(0o755)
            variables = {"DCOS_URL": url, "DCOS_ACS_TOKEN": token, "DCOS_CLI_VERSION": "1.2.0"}
            os.execve(program, [program, *words], os.environ | variables)
        case _:
            sys.exit(f"the stand-in for dcos does not know: {' '.join(words)}")


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
