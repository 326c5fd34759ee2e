"""Runs the commands of the guides that work on files, and need no cluster."""

import os
import re
from xml.etree import ElementTree

import pytest

from tests.cluster.test_docs_security import SERVICE
from tests.guides import Terminal, block
from tests.loop_disks import needs_loop_disks
from tests.unit.cli.test_cli_import import package

__all__ = ["package"]

pytestmark = pytest.mark.slow


@pytest.fixture
def terminal(tmp_path):
    with Terminal.alone(tmp_path) as terminal:
        yield terminal


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a directory away")
def test_a_backup_directory_belongs_to_the_service(terminal, tmp_path):
    terminal.own["/mnt/backups"] = tmp_path
    terminal.paste("backup-repositories", "install -d")
    assert (tmp_path / "redis").owner() == "redis"


@needs_loop_disks
def test_a_disk_gets_the_feature_encrypt(terminal):
    terminal.own["/dev/sdb1"] = "disk.img"
    terminal.run("mkfs.ext4 -q disk.img 16M")
    assert "supported" in terminal.paste("encryption", "tune2fs")
    assert re.search("features:.* encrypt", terminal.run("tune2fs -l disk.img"))


def test_the_certificate_is_trusted(terminal):
    terminal.own = {"10.0.0.5": "127.0.0.5", "/var/lib/dcos/pki/tls/certs": "trusted"}
    terminal.paste("security", "openssl req")
    terminal.paste("security", "/var/lib/dcos")
    assert "OK" in terminal.run("openssl verify -CApath trusted -verify_ip 10.0.0.5 cert.pem")


def test_a_pipeline_finds_a_broken_guardrail(terminal):
    terminal.own["2027-03-31"] = "2999-03-31"
    policy = block("guardrails", "default-class").text + block("guardrails", "waivers:").text
    terminal.write("policy.yml", policy)
    terminal.write("svc.yml", SERVICE)
    terminal.paste("guardrails", "holdfast validate", codes=(9,))
    report = ElementTree.fromstring(terminal.read("compliance.xml"))
    for result, rule in (("failure", "encryption-at-rest"), ("skipped", "non-root-user")):
        assert any(rule in case.get("name") for case in report.iterfind(f".//testcase[{result}]"))


def test_the_secrets_for_systemd_are_private(terminal):
    terminal.own["/etc/holdfast/nats"] = "."
    terminal.run("mkdir credentials && touch scheduler.env")
    terminal.paste("installing", "HOLDFAST_SECRET")
    assert re.fullmatch(r"(\w+=[0-9a-f]{32}\n){2}", terminal.read("scheduler.env"))
    assert terminal.run("stat -c %a scheduler.env credentials/state-key") == "600\n600\n"


def test_a_package_is_imported(terminal, package):
    terminal.own = {
        "universe/repo/packages/K/kafka/400": package,
        "kafka-scheduler": package / "src/main/dist",
    }
    terminal.write("options.json", '{"nodes": {"count": 5}}')
    terminal.paste("migrating", "holdfast import")
    assert "NODE_COUNT=5" in terminal.read("kafka/service.env")
