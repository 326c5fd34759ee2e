"""`holdfast certificates`: what it prints, and the order it gives."""

import json
from dataclasses import replace

from holdfast.core import operator_commands as od
from holdfast_cli.admin import certificates
from tests.unit.api.pictures import NOW, Source, with_certificates
from tests.unit.cli.conftest import Run


def test_certificates_are_shown_with_their_end_and_authority(run, source, monkeypatch):
    monkeypatch.setattr(certificates, "time", lambda: NOW - 1)
    assert run("certificates", "show").stdout == "No task has a certificate.\n"
    source.view = with_certificates()
    first, _, *rows = run("certificates", "show").stdout.splitlines()
    assert first == "Authority new until 2023-11-14: the former one is still trusted."
    assert [row.split() for row in rows] == [
        ["etcd-0", "member", "2023-11-14", "current"],
        ["etcd-1", "member", "2023-11-14", "former:", "restart", "the", "pod"],
    ]


def test_expired_certificates_are_marked(run, source, monkeypatch):
    source.view = with_certificates()
    monkeypatch.setattr(certificates, "time", lambda: NOW + 0.5)
    lines = run("certificates", "show").stdout.splitlines()
    assert [line.split()[0] for line in lines if "EXPIRED" in line] == ["etcd-0"]


def test_a_new_service_has_not_had_an_expiring_authority_for_months(run, source):
    source.view = replace(with_certificates(), core_started_at=NOW - 60)
    found = json.loads(run("conditions", "--json").stdout)["conditions"]
    (since,) = (each["since"] for each in found if each["code"] == "authority-expiring")
    assert NOW - 3600 < since <= NOW


def test_the_authority_is_rotated_a_step(run: Run, source: Source) -> None:
    assert run("certificates", "rotate").exit_code == 0
    assert run("certificates", "rotate", "--force").exit_code == 0
    assert source.commands == [
        od.RotateCertificates("own"),
        od.RotateCertificates("own", force=True),
    ]
