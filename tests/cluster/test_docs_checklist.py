"""Goes through the production checklist with etcd, a standby, Prometheus and notifications."""

import re

import pytest

from holdfast_playground.cluster import ClusterSpec
from tests.cluster.test_docs_backups import add_repository
from tests.guides import ROOT, Terminal, block, commands
from tests.web_server import answering

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


def test_the_checklist(cluster_factory, tmp_path):
    cluster = cluster_factory(ClusterSpec(agents=4, credentials=True))
    with answering() as receiver, Terminal.beside(cluster, tmp_path) as terminal:
        host = terminal.own["10.0.0.5"]
        terminal.own |= {
            "10.0.0.6:8080": f"{host}:8081",
            "10.0.0.7": cluster.agents[0].ip,
            "zk1.example": host,
            "prometheus.example": host,
            "/etc/holdfast": tmp_path / "etc",
            "/etc/prometheus/holdfast": ROOT / "deploy/prometheus",
            "svc.yml ...": "etc/etcd/svc.yml --env-file etc/etcd/service.env"
            f" --credentials-dir credentials --backup-repositories repositories.yml"
            f" --state-key-file state.key{terminal.own[' ...']}",
            "| nc ": "| busybox nc ",
        }
        install(terminal, receiver)
        high_availability(terminal)
        credentials(terminal)
        backups(terminal)
        monitoring(terminal, receiver)
        assert "etcd-2" in terminal.paste("production-checklist", "holdfast logs")
        terminal.paste("production-checklist", "pod replace", answer="y")
        assert "hello" in terminal.run("holdfast connect --instance etcd-1 -- get greeting")


def install(terminal, receiver):
    terminal.run(f"cp -r {ROOT}/services etc && umask 077 && openssl rand -hex 32 > state.key")
    terminal.write("etc/etcd/service.env", "BACKUP_REPOSITORY=archive\n")
    safe = terminal.folder / "safe"
    terminal.own |= {"sftp:holdfast@backup.example.org:/safe": safe, "URL/etcd": safe / "etcd"}
    records = block("backup-repositories", "records: safe").text
    add_repository(terminal, records.removeprefix("repositories:\n"))
    terminal.write("safe.env", "RESTIC_PASSWORD=another-password\n")

    terminal.own["https://tickets.example.com"] = receiver.url
    terminal.write("notify.yml", block("notifications", "routes:").text)
    terminal.write("tickets.key", "0123456789abcdef" * 2)
    for name in ("pagerduty", "mail"):
        terminal.write(f"{name}.url", f"{receiver.url.replace('http', 'json')}/{name}")
    terminal.paste("notifications", "notify check")
    assert {each.path for each in receiver.asked} == {"/hooks/holdfast", "/pagerduty", "/mail"}

    terminal.run("holdfast context add prod --url $HOLDFAST_URL --token-file credentials/token")
    terminal.variables["HOLDFAST_CONTEXT"] = "prod"
    for name in ("HOLDFAST_URL", "HOLDFAST_TOKEN", "HOLDFAST_TOKEN_FILE"):
        terminal.variables.pop(name, None)
    terminal.settle()
    terminal.run("holdfast connect -- put greeting hello")


def high_availability(terminal):
    assert "0 warnings" in terminal.paste("production-checklist", "holdfast validate")
    assert "etcd-2" in terminal.paste("production-checklist", "maintenance check")
    assert "etcd-0 has moved" in terminal.paste("production-checklist", "pod move")
    assert "Mode: standalone" in terminal.paste("production-checklist", "srvr")
    terminal.start("holdfast-scheduler svc.yml ... --port 8081")
    add_standby, ask = commands("production-checklist", "context add")
    terminal.run(add_standby)
    terminal.stop_scheduler()
    assert "COMPLETE" in terminal.run(ask)


def credentials(terminal):
    assert terminal.paste("production-checklist", "/v1/plans") == "401\n"
    assert terminal.paste("production-checklist", "5051/state") == "401\n"
    terminal.run("cp -r etc copy")
    assert terminal.paste("production-checklist", "diff -r") == ""


def backups(terminal):
    terminal.paste("production-checklist", "backup now")
    assert re.search("yes +archive", terminal.paste("production-checklist", "backup verify"))
    assert re.search(r"[1-9]\d* snapshots", terminal.paste("production-checklist", "restic"))


def monitoring(terminal, receiver):
    terminal.paste("production-checklist", "holdfast conditions")
    job = block("monitoring", "scrape_configs").text.replace("# authorization", "authorization")
    terminal.write("credentials/prometheus.yml", f"global: {{scrape_interval: 2s}}\n{job}")
    terminal.start(
        "prometheus --config.file credentials/prometheus.yml --storage.tsdb.path series"
        " --web.listen-address prometheus.example:9090"
    )
    services, schedulers = commands("production-checklist", "promtool")
    terminal.until(services, r'holdfast_service="etcd".* => 1')
    terminal.until(schedulers, r"up\{.*\nup\{")

    terminal.write("etc/etcd/credentials/notify", f"routes: {{a: {{webhook: '{receiver.url}/a'}}}}")
    terminal.paste("production-checklist", "notify test")
    assert [each.path for each in receiver.asked].count("/a") == 2
    assert re.search("USED +DISK FREE", terminal.paste("production-checklist", "volumes list"))
    assert "No task has" in terminal.paste("production-checklist", "certificates show")
