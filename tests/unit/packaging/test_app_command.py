"""The command of the package's app in a real shell, and the placement that the scheduler reads."""

import json
import subprocess

import pytest

from holdfast import ready_made
from holdfast.api.auth import credentials_file
from holdfast.api.auth.access import Denied, identify_token
from holdfast.core.records.ledger import TARGET_PATH, config_path
from holdfast.daemon.own_definition import OwnDefinition
from holdfast.daemon.settings import read_settings
from holdfast.service.encode import to_json
from holdfast.service.hosted import record_path
from holdfast.service.load import load
from holdfast_package import render
from tests.packaging.accounts import Accounts
from tests.unit.packaging.test_upgrade import release

ETCD = ready_made.SERVICES / "etcd" / "svc.yml"
ZONES, RACKS = '[["@zone", "UNIQUE"]]', '[["rack", "UNIQUE"]]'


def started(sandbox, options):
    """Run the app's command, and return the variables that its scheduler gets."""
    app = render.app(release("1.0"), options, source="")
    python = sandbox / "runtimes" / "python" / "bin" / "python3"
    python.parent.mkdir(parents=True)
    python.write_text("#!/bin/sh\nexec env -0\n")
    python.chmod(0o755)
    said = subprocess.check_output(app["cmd"], shell=True, cwd=sandbox, env=app["env"], text=True)
    return dict(pair.split("=", 1) for pair in said.split("\0")[:-1])


def test_without_options_only_the_accounts_of_the_cluster_are_accepted(tmp_path):
    accounts = Accounts()
    (tmp_path / "jwks.json").write_text(json.dumps(accounts.jwks))
    started(tmp_path, {})
    (file,) = (tmp_path / "credentials").iterdir()  # no login that would be lost with the sandbox
    known = credentials_file.read(file)
    assert identify_token(accounts.token, known, 0).role == "operator"
    with pytest.raises(Denied, match="unknown key"):
        identify_token(Accounts().token, known, 0)


@pytest.mark.parametrize("name", ["", "etcd", "redis"])
def test_the_group_nodes_is_for_etcd_under_both_of_its_names(tmp_path, name):
    nodes = {"count": 5, "cpus": 1.5, "mem": 70, "disk": 80, "placement": RACKS}
    nodes |= {"client_port": 3000, "peer_port": 3001}
    found = started(tmp_path, {"service": {"ready_made": name}, "nodes": nodes})
    names = ["NODE_COUNT", "NODE_CPUS", "NODE_MEM", "NODE_DISK", "PLACEMENT_CONSTRAINT"]
    names += ["CLIENT_PORT", "PEER_PORT", "HOLDFAST_NODES_PLACEMENT"]
    expected = [] if name == "redis" else [*map(str, nodes.values()), RACKS]
    assert [found[each] for each in names if each in found] == expected


@pytest.mark.parametrize(
    ("installed", "option", "expected"),
    [(None, "", ""), ("", "", ""), (ZONES, "", ZONES), (ZONES, RACKS, RACKS), (RACKS, "", "")],
)
def test_an_installed_service_keeps_its_default_placement(tmp_path, installed, option, expected):
    """An empty placement is the default of svc.yml, which needs no zones."""

    def etcd(placement):
        return load(ETCD, {"FRAMEWORK_NAME": "holdfast", "PLACEMENT_CONSTRAINT": placement})

    records = {}
    if installed is not None:
        records[record_path("holdfast", TARGET_PATH)] = {"id": "1"}
        records[record_path("holdfast", config_path("1"))] = to_json(etcd(installed))
    variables = started(tmp_path, {"nodes": {"placement": option} if option else {}})
    own = OwnDefinition(ETCD, variables, read_settings(variables), print)
    for_updates = own.variables
    wanted = etcd(expected).pods[0].placement
    assert own.start("app", records.get).definition.pods[0].placement == wanted
    assert load(ETCD, for_updates).pods[0].placement == wanted
