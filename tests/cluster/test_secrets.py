"""Secrets and certificates on a real cluster: who gets them, and where they must not be."""

import hashlib
import re
import secrets
import socket
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import requests
from cryptography import x509

from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests.cluster.running_service import Scheduler, wait_until
from tests.cluster.secret_search import assert_nowhere, files

HEAD = "name: demo\nscheduler:\n  zookeeper: '{{{FRAMEWORK_ZOOKEEPER}}}'\n"


@pytest.fixture
def one_agent(cluster_factory: ClusterFactory) -> Cluster:
    return cluster_factory(ClusterSpec(agents=1, zones=("a",)))


def service(cluster: Cluster, folder: Path, text: str, **environment: str) -> Scheduler:
    svc_yml = folder / "svc.yml"
    svc_yml.write_text(HEAD + text)
    return Scheduler(cluster, svc_yml, folder, environment=environment)


def sandbox(cluster: Cluster, instance: str) -> Path:
    """Of the instance's newest executor."""
    found = [
        run
        for agent in cluster.agents
        for run in agent.work_dir.glob(f"slaves/*/frameworks/*/executors/demo__{instance}__*/runs")
    ]
    newest = max(found, key=lambda run: (run / "latest").lstat().st_mtime)
    return (newest / "latest").resolve()


def digest(value: bytes) -> str:
    return hashlib.sha256(value).hexdigest()


SECRETS = """
pods:
  app:
    count: 1
    secrets:
      both: {secret: db/password, env-key: PASSWORD, file: etc/password}
      plain: {secret: plain.txt}
    volume: {path: data, type: ROOT, size: 16}
    tasks:
      server:
        goal: RUNNING
        cmd: >
          ./bootstrap && printf %s "$PASSWORD" | sha256sum > data/variable &&
          sha256sum < etc/password > data/file && sha256sum < app.conf > data/config &&
          stat -c %a etc/password plain.txt app.conf > data/modes && touch data/done &&
          exec sleep 100000
        cpus: 0.1
        memory: 32
        configs:
          app: {template: app.conf.mustache, dest: app.conf}
"""


def volume(scheduler: Scheduler) -> Path:
    (id_,) = (v["id"] for v in scheduler.instances()["app-0"]["volumes"])
    (agent,) = scheduler.cluster.agents
    return agent.work_dir / "volumes" / "roles" / "demo-role" / str(id_)


@pytest.mark.slow
def test_secrets(one_agent: Cluster, tmp_path: Path) -> None:
    """In files and variables of the task, and nowhere else.

    First one is missing; then all is there; then the value changes.
    """
    folder = tmp_path / "secrets"
    (folder / "db").mkdir(parents=True)
    first, second = (secrets.token_hex(20).encode() for _ in range(2))
    (folder / "db" / "password").write_bytes(first + b"\n")
    (tmp_path / "app.conf.mustache").write_text("password={{PASSWORD}}")
    with service(
        one_agent, tmp_path, SECRETS, HOLDFAST_SECRETS_DIR=str(folder)
    ).start() as scheduler:
        wait_until("the API answers", scheduler.answers)

        def reason() -> Any:
            return scheduler.get("explain/app-0").get("reason")

        wait_until("it is explained", reason)
        assert f"{folder}/plain.txt" in reason()
        assert "HOLDFAST_SECRET_PLAIN_TXT" in reason()
        assert not scheduler.task_ids().get("app-0-server")
        plain = secrets.token_bytes(40)
        (folder / "plain.txt").write_bytes(plain)
        scheduler.wait_well()
        data = volume(scheduler)
        wait_until("the task has looked", (data / "done").exists)
        assert (data / "variable").read_text().split()[0] == digest(first)
        assert (data / "file").read_text().split()[0] == digest(first + b"\n")
        assert (data / "config").read_text().split()[0] == digest(b"password=" + first)
        assert (data / "modes").read_text().split() == ["600"] * 3
        box = sandbox(one_agent, "app-0")
        assert (box / "plain.txt").read_bytes() == plain
        for path, content in files(box):
            if Path(path).name not in ("password", "plain.txt", "app.conf"):
                assert first not in content, path
                assert plain not in content, path
        assert_nowhere(scheduler, first, plain)

        before = scheduler.task_ids()
        (folder / "plain.txt").rename(folder / "away")
        url = f"http://{scheduler.host}:{scheduler.port}/v1/pod/app-0/restart"

        def is_refused(why: str) -> bool:
            answer = requests.post(url, timeout=10)
            return answer.status_code == 409 and why in answer.text

        wait_until(
            "a restart it would not survive is refused", partial(is_refused, "neither the file")
        )
        (folder / "db" / "password").write_bytes(b"a\0b")
        (folder / "away").rename(folder / "plain.txt")
        wait_until("so with a value that it cannot have", partial(is_refused, "a zero byte"))
        (folder / "db" / "password").write_bytes(second)
        assert scheduler.task_ids() == before, "a changed value is no update"
        wait_until("a restart is taken", lambda: requests.post(url, timeout=10).status_code == 200)
        wait_until(
            "the new value is there",
            lambda: (data / "variable").read_text().startswith(digest(second)),
        )
        scheduler.wait_well()
        assert not (box / "etc" / "password").exists(), "nothing is left in the former sandbox"
        assert not (box / "plain.txt").exists()
        assert not (box / "app.conf").exists()
        assert_nowhere(scheduler, first, second, plain)


TLS = """
pods:
  app:
    count: 2
    tasks:
      server:
        goal: RUNNING
        cmd: >
          exec openssl s_server -accept "$MESOS_CONTAINER_IP:$PORT_TLS" -quiet -Verify 2
          -verify_return_error -cert node.crt -key node.key -CAfile node.ca -www
        cpus: 0.1
        memory: 32
        discovery: {prefix: %s}
        ports:
          tls: {port: 0, env-key: PORT_TLS, advertise: true, vip: {prefix: front, port: 443}}
        transport-encryption:
          - {name: node, type: TLS}
          - {name: node, type: KEYSTORE}
"""


def connect(address: str, trusted: Path, own: Path | None) -> x509.Certificate:
    """The certificate of a server, checked by a client that shows its own if it has any."""
    host, port = address.split(":")
    context = ssl.create_default_context(cafile=str(trusted / "node.ca"))
    if own is not None:
        context.load_cert_chain(own / "node.crt", own / "node.key")
    with (
        socket.create_connection((host, int(port)), timeout=10) as plain,
        context.wrap_socket(plain, server_hostname=host) as secured,
    ):
        secured.sendall(b"GET / HTTP/1.0\r\n\r\n")
        if b"200 ok" not in secured.recv(4096):
            raise AssertionError("no answer")
        found = secured.getpeercert(binary_form=True)
    assert found is not None
    return x509.load_der_x509_certificate(found)


def names(certificate: x509.Certificate) -> list[str]:
    extension = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
    return [str(name.value) for name in extension.value]


def keytool(store: Path) -> str:
    command = ["keytool", "-list", "-v", "-keystore", str(store), "-storepass", "notsecure"]
    result = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


@pytest.mark.slow
def test_tls(cluster_factory: ClusterFactory, tmp_path: Path) -> None:
    """Chains, key stores, renewal, the authority that outlives the scheduler, and new names."""
    cluster = cluster_factory(ClusterSpec(agents=2))
    refused = service(cluster, tmp_path, TLS % "web").start()
    assert refused.exit_code() == 1
    assert "certificates need" in refused.log
    key = secrets.token_hex(32)
    (tmp_path / "state.key").write_text(key + "\n")
    settings = {"HOLDFAST_STATE_KEY_FILE": str(tmp_path / "state.key")}
    with service(cluster, tmp_path, TLS % "web", **settings).start() as scheduler:
        scheduler.wait_well()
        boxes = [sandbox(cluster, f"app-{index}") for index in range(2)]

        def addresses() -> list[str]:
            found: list[str] = scheduler.get("endpoints/tls")["address"]
            return found

        seen: list[x509.Certificate] = [
            wait_until("it serves", partial(_try, address, boxes[0], boxes[1]))
            for address in addresses()
        ]
        assert len(seen) == 2
        by_name = {certificate.subject.rfc4514_string(): certificate for certificate in seen}
        assert set(by_name) == {"CN=app-0-server.demo", "CN=app-1-server.demo"}
        assert names(by_name["CN=app-0-server.demo"])[:2] == [
            "web-0.demo.autoip.dcos.thisdcos.directory",
            "front.demo.l4lb.thisdcos.directory",
        ]
        with pytest.raises((ssl.SSLError, OSError)):
            connect(addresses()[0], boxes[0], None)
        store = keytool(boxes[0] / "node.keystore")
        assert "Alias name: default" in store
        assert "Entry type: PrivateKeyEntry" in store
        assert "Certificate chain length: 2" in store
        trust = keytool(boxes[0] / "node.truststore")
        assert "Alias name: dcos-root" in trust
        assert "Entry type: trustedCertEntry" in trust
        assert {(boxes[0] / f"node.{end}").stat().st_mode & 0o777 for end in _ENDINGS} == {0o600}
        private = re.sub(rb"\s|-----[A-Z ]+-----", b"", (boxes[0] / "node.key").read_bytes())
        assert_nowhere(scheduler, key.encode(), private[40:100])
        assert "certificate_expires" in str(scheduler.get("instances/app-0"))

        trusted = (boxes[0] / "node.ca").read_bytes()
        scheduler.end()
        scheduler = service(cluster, tmp_path, TLS % "other", **settings).start()
        wait_until(
            "the names follow the discovery prefix",
            lambda: any(
                "other-0.demo.autoip.dcos.thisdcos.directory" in names(certificate)
                for certificate in _certificates(cluster, "app-0")
            ),
        )
        scheduler.wait_well()
        box = sandbox(cluster, "app-0")
        assert (box / "node.ca").read_bytes() == trusted, "the authority is the same"
        assert _certificate(box).serial_number != by_name["CN=app-0-server.demo"].serial_number
        scheduler.end()
        (tmp_path / "state.key").write_text(secrets.token_hex(32))
        scheduler = service(cluster, tmp_path, TLS % "other", **settings).start()
        assert scheduler.exit_code() == 1
        assert "cannot be decrypted" in scheduler.log


@pytest.mark.slow
def test_another_authority_takes_over_while_tasks_trust_each_other(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    """Three steps, with a scheduler in between that is killed; it restarts the instances itself."""
    cluster = cluster_factory(ClusterSpec(agents=2))
    (tmp_path / "state.key").write_text(secrets.token_hex(32))
    scheduler = service(
        cluster,
        tmp_path,
        TLS % "web",
        HOLDFAST_STATE_KEY_FILE=str(tmp_path / "state.key"),
        HOLDFAST_RENEW_CERTIFICATES="30",
    ).start()

    def is_renewed() -> bool:
        certificates = scheduler.get("certificates")["certificates"]
        return len(certificates) == 2 and all(each["current"] for each in certificates)

    def authorities() -> list[list[x509.Certificate]]:
        """What each of the two tasks trusts."""
        boxes = [sandbox(cluster, f"app-{index}") for index in range(2)]
        return [x509.load_pem_x509_certificates((box / "node.ca").read_bytes()) for box in boxes]

    def step() -> None:
        scheduler.post("certificates/rotate")
        url = f"{scheduler.url}/v1/certificates/rotate"
        assert requests.post(url, timeout=10).status_code == 409, "the instances come first"
        wait_until("all is renewed", lambda: is_renewed() and scheduler.is_well(), 90)
        boxes = [sandbox(cluster, f"app-{index}") for index in range(2)]
        for address in scheduler.get("endpoints/tls")["address"]:
            for box in boxes:
                wait_until("it serves", partial(_try, address, box, box))

    try:
        scheduler.wait_well()
        (old,) = authorities()[0]
        step()
        assert [len(trusted) for trusted in authorities()] == [2, 2]
        _certificate(sandbox(cluster, "app-0")).verify_directly_issued_by(old)
        scheduler.end()
        scheduler.start()
        wait_until("it is back", scheduler.is_well)
        assert is_renewed(), "the step it was at is stored"
        step()
        assert [len(trusted) for trusted in authorities()] == [2, 2]
        step()
        ((new,), (same,)) = authorities()
        assert new == same != old
        assert scheduler.get("certificates")["authority"]["stage"] == "alone"
        _certificate(sandbox(cluster, "app-0")).verify_directly_issued_by(new)
    finally:
        scheduler.close()


_ENDINGS = ("crt", "key", "ca", "keystore", "truststore")


def _try(address: str, trusted: Path, own: Path) -> x509.Certificate | None:
    try:
        return connect(address, trusted, own)
    except ConnectionRefusedError:
        return None


def _certificates(cluster: Cluster, instance: str) -> Iterator[x509.Certificate]:
    """Those of its tasks that still have theirs: they are deleted when a task ends."""
    for box in _all_sandboxes(cluster, instance):
        with suppress(FileNotFoundError):
            yield _certificate(box)


def _all_sandboxes(cluster: Cluster, instance: str) -> list[Path]:
    pattern = f"slaves/*/frameworks/*/executors/demo__{instance}__*/runs/*/node.crt"
    return [path.parent for agent in cluster.agents for path in agent.work_dir.glob(pattern)]


def _certificate(box: Path) -> x509.Certificate:
    return x509.load_pem_x509_certificate((box / "node.crt").read_bytes())


REFERENCES = """
pods:
  app:
    count: 1
    secrets:
      %s
    tasks:
      server: {goal: RUNNING, cmd: exec sleep 100000, cpus: 0.1, memory: 32}
"""


@pytest.mark.parametrize(
    ("how", "said"),
    [
        (
            "variable: {secret: db/password, env-key: PASSWORD}",
            "Default secret resolver cannot resolve references",
        ),
        (
            "file: {secret: db/password, file: etc/password}",
            "did not provide these secrets: file etc/password",
        ),
    ],
)
@pytest.mark.slow
def test_references_need_a_resolver(
    one_agent: Cluster, tmp_path: Path, how: str, said: str
) -> None:
    """Stock Mesos has none: no task runs without its secrets, and it is told why."""
    settings = {"HOLDFAST_SECRET_REFERENCES": "1", "DCOS_SPACE": "/demo"}
    with service(one_agent, tmp_path, REFERENCES % how, **settings).start() as scheduler:
        wait_until("the API answers", scheduler.answers)
        wait_until("it is told why", lambda: said in str(scheduler.get("explain/app-0")))
        wait_until("the log has it, a moment after the API", lambda: said in scheduler.log)
