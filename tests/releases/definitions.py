"""The files with which a scheduler of any release is started: svc.yml, secrets, repositories."""

import secrets

import yaml

FIRST_WITH_BACKUPS = 2
"""The format of the first release with backups, and with volumes that grow."""

SECRET = "only-for-tests"
RESTIC_PASSWORD = "only-for-tests-too"
SERVER = """\
[ -s data/value ] || echo "written by $MESOS_TASK_ID" >data/value
echo "$MESOS_TASK_ID" >>data/starts
echo "$PASSWORD" >data/secret
cp server.ca data/authority
cp server.crt data/certificate
touch ready
exec sleep 100000
"""


def pod(count=1, zones="a", cmd="exec sleep 100000", **more):
    """Return a pod with a volume and the task `server`."""
    return {
        "count": count,
        "placement": f'[["@zone", "LIKE", "{zones}"]]',
        "volume": {"path": "data", "type": "ROOT", "size": 32},
        "tasks": {"server": {"goal": "RUNNING", "cmd": cmd, "cpus": 0.1, "memory": 32}},
        **more,
    }


def database(name, format_, count):
    """Return a service whose pod `node` has data, a secret, a certificate, and perhaps backups."""
    node = pod(count, cmd="exec sh ./server.sh")
    node["secrets"] = {"password": {"secret": "db/password", "env-key": "PASSWORD"}}
    node["tasks"]["server"] |= {
        "ports": {"main": {"port": 0, "env-key": "MAIN_PORT", "advertise": True}},
        "configs": {"server": {"template": "server.sh", "dest": "server.sh"}},
        "readiness-check": {"cmd": "test -e ready", "interval": 1, "timeout": 20},
        "transport-encryption": [{"name": "server", "type": "TLS"}],
    }
    service = {"name": name, "pods": {"node": node}}
    if format_ >= FIRST_WITH_BACKUPS:
        commands = {"command": "cat data/value", "restore": "cat > data/value"}
        service["backups"] = {"copy": {"pod": "node", "to": "archive", **commands}}
    return service


def write(folder, file, service):
    (folder / file).write_text(yaml.safe_dump(service, sort_keys=False))
    return file


def prepare(folder, format_, services=()):
    """Write the files for a scheduler of that format into `folder`; return its options.

    `services` are the names of those that a scheduler with --multi gets.
    """
    folder.mkdir(parents=True)
    (folder / "server.sh").write_text(SERVER)
    # Format 1 has one folder of secrets for all services, later ones a folder for each.
    for service in services if services and format_ > 1 else [""]:
        key = service.strip("/").replace("/", "__")
        _private(folder / "secrets" / key / "db" / "password", SECRET)
    _private(folder / "state.key", secrets.token_hex(32))
    options = ["--secrets-dir=secrets", "--state-key-file=state.key"]
    if format_ < FIRST_WITH_BACKUPS:
        return options
    return [*options, _write_repositories(folder)]


def _write_repositories(folder):
    """Write the file of repositories, with one for copies of the records; return the option."""
    _private(folder / "restic.env", f"RESTIC_PASSWORD={RESTIC_PASSWORD}\n")
    known = {
        "archive": {"url": str(folder / "archive"), "env-file": "restic.env", "services": ["*"]},
        "safe": {"url": str(folder / "safe"), "env-file": "restic.env"},
    }
    _private(
        folder / "repositories.yml", yaml.safe_dump({"repositories": known, "records": "safe"})
    )
    return "--backup-repositories=repositories.yml"


def _private(file, text):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.touch(0o600)
    file.write_text(text)
