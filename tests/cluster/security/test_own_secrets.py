"""Secrets given to the scheduler, in every form in which they may be given, are found nowhere."""

import secrets
from pathlib import Path

import click
import yaml

from holdfast.api.auth.credentials import digest_of
from holdfast.daemon import main
from holdfast_playground.cluster import ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests.cluster.running_service import Scheduler
from tests.cluster.secret_search import assert_nowhere
from tests.cluster.small_service import small_service

GIVEN = {"master", "zookeeper", "api_credentials", "principal_secret_file", "secrets_dir"}
GIVEN |= {"state_key_file", "env_file", "notify", "backup_repositories"}
"""Options that the scheduler here is given with a secret."""

ONLY_READ = {"agent_auth_file", "api_tls_key", "zookeeper_key", "tls_ca_key", "zookeeper_auth_file"}
ONLY_READ |= {"storage", "service_account_file"}
"""Options that name a file whose content goes to TLS, to ZooKeeper as a login in an address, or to
Ceph's library, or only signs logins."""

NO_SECRET = {
    *("allow_command", "policy", "volume_keys_dir"),  # that folder has its keys only sealed
    *("svc_yml", "multi", "user", "task_user", "principal", "reserve_discipline", "host", "port"),
    *(
        "session_timeout",
        "standbys",
        "credentials_dir",
        "api_tls_cert",
        "api_name",
        "master_ca",
        "ignore_framework",
        "zookeeper_ca",
        "rebuild",
        "rebuild_lost",
        "rebuild_use",
        "rebuild_services",
        "roll_back",
        "version",
        "restore_records",
        "from_backup",
        "from_time",
        "adopt",
    ),
    *("zookeeper_certificate", "secret_references", "tls_ca_certificate", "renew_certificates"),
    *("playground", "supervised", "runtimes", "marathon_url"),
}


def test_every_option_is_looked_at() -> None:
    """An option that is new belongs to one of the three groups above."""
    options = {parameter.name for parameter in main.main.params}
    assert options == GIVEN | ONLY_READ | NO_SECRET
    assert isinstance(main.main, click.Command)


def test_secrets_of_the_scheduler_are_nowhere(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    """In addresses, files and variables, and in URLs of svc.yml."""
    cluster = cluster_factory(ClusterSpec(agents=1, zones=("a",)))
    names = ["records", "master", "token", "principal", "secret", "state", "variable", "plain"]
    names += ["webhook", "backup"]
    value = {name: secrets.token_hex(20) for name in (*names, "url")}

    def file(name: str, text: str) -> str:
        path = tmp_path / name
        path.parent.mkdir(exist_ok=True)
        path.touch(0o600)
        path.write_text(text)
        return str(path)

    env = {
        "STORE": f"postgres://app:{value['url']}@10.0.0.9/app",
        "ADDRESS": "{{{FRAMEWORK_ZOOKEEPER}}}",
    }
    text = small_service(of_task={"env": env}, secrets={"one": {"secret": "db", "env-key": "DB"}})
    known = {"operator": {"sha256": digest_of(value["token"]), "role": "operator"}}
    login = f"holdfast:{value['records']}"
    chat = {"webhook": f"http://127.0.0.1:9/{value['webhook']}"}
    file("archive.env", f"RESTIC_PASSWORD={value['backup']}\n")
    archive = {"url": str(tmp_path / "archive"), "env-file": "archive.env"}
    scheduler = Scheduler(
        cluster,
        Path(file("svc.yml", text)),
        tmp_path,
        environment={
            "HOLDFAST_MASTER": f"zk://mesos:{value['master']}@{cluster.zookeeper_address}/mesos",
            "HOLDFAST_API_CREDENTIALS": file("credentials.yml", yaml.safe_dump({"tokens": known})),
            "HOLDFAST_PRINCIPAL_SECRET_FILE": file("principal", value["principal"]),
            "HOLDFAST_SECRETS_DIR": str(Path(file("secrets/db", value["secret"])).parent),
            "HOLDFAST_STATE_KEY_FILE": file("state.key", value["state"]),
            "HOLDFAST_ENV_FILE": file("service.env", f"UNUSED={value['plain']}\n"),
            "HOLDFAST_SECRET_OTHER": value["variable"],
            "HOLDFAST_NOTIFY": file("notify.yml", yaml.safe_dump({"routes": {"chat": chat}})),
            "HOLDFAST_BACKUP_REPOSITORIES": file(
                "repositories.yml", yaml.safe_dump({"repositories": {"archive": archive}})
            ),
            "FRAMEWORK_ZOOKEEPER": f"{login}@{cluster.zookeeper_address}",
        },
    )
    scheduler.session.headers["Authorization"] = f"Bearer {value['token']}"
    with scheduler.start():
        scheduler.wait_well()
        target = scheduler.get("definitions/target")
        assert target["zookeeper"] == cluster.zookeeper_address
        (task,) = target["pods"][0]["tasks"]
        assert task["env"]["ADDRESS"] == cluster.zookeeper_address
        in_url = value.pop("url").encode()
        assert_nowhere(scheduler, *(each.encode() for each in value.values()), login=login)
        # What a task is to have in its environment is in the records, and known to Mesos.
        shared = ("ZooKeeper /holdfast/demo", "/zookeeper/data/", "/meta/", "master GET_", " GET_")
        assert_nowhere(scheduler, in_url, login=login, but=shared)
        assert "Every user of this machine can read" not in scheduler.log
