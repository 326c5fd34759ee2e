"""Runs the commands of the guides that use the package's files by hand, or only read from DC/OS."""

import json
from types import SimpleNamespace

import pytest

from holdfast_playground.cluster import ClusterSpec
from tests.cluster.test_docs_security import SERVICE
from tests.guides import ROOT, Terminal, commands, script
from tests.packaging import dcos_command
from tests.web_server import answering


@pytest.mark.timeout(1500)  # it may have to build the package
def test_the_doctor_and_a_scheduler_with_a_runtime_of_its_own(served, cluster_factory, tmp_path):
    with Terminal.beside(cluster_factory(ClusterSpec(agents=3)), tmp_path) as terminal:
        host = terminal.own["10.0.0.5"]
        detected = "$(/opt/mesosphere/bin/detect_ip)"
        terminal.own |= dict.fromkeys(("zk.example", "zk1.example", "master.mesos", detected), host)
        terminal.own["./package"] = f"PYTHONPATH={ROOT}/universe-package python -m holdfast_package"
        (tmp_path / "dist").symlink_to(served.folder)
        _build, serve = commands("installing", "package serve")
        terminal.start(f"{serve.text} --host {host}")
        terminal.until(f"curl -fsS http://{host}:8000/{served.repository.name}", '"packages"')

        terminal.run("ln -s dist/holdfast-* .")
        warns = (0, 11)  # ZooKeeper has no login yet
        assert "All agents can run" in terminal.paste("doctor", "PEX_MODULE", codes=warns)
        assert "/holdfast/etcd" in terminal.paste("doctor", "holdfast doctor", codes=warns)

        unpack, loop = commands("installing", "until runtimes")
        terminal.run(unpack)
        terminal.paste("runtimes", "HOLDFAST_RUNTIMES")
        assert terminal.variables["HOLDFAST_RUNTIMES"] == str(tmp_path / "runtimes")
        terminal.write("mydb/bin/mydb", "#!/bin/sh\necho version 1.2\n")
        terminal.run("chmod 755 mydb/bin/mydb")
        terminal.paste("runtimes", "mydb")
        terminal.write("svc.yml", f"{SERVICE}    runtimes: [mydb-1.2]\n")
        terminal.start_scheduler(loop.text)
        terminal.run("export HOLDFAST_TOKEN=$(cat credentials/token)")
        terminal.settle()
        assert terminal.run("holdfast exec db-0 -- mydb") == "version 1.2\n"


def test_files_from_the_dcos_command(shell):
    with answering() as master:
        master.body = json.dumps({"app": {"env": {"A": "1", "B": {"secret": "b"}}}}).encode()
        master.accounts = SimpleNamespace(token="token")
        dcos_command.attach(shell, master)
        shell.run(script("migrating", "marathon app show"))
        assert shell.run("cat service.env") == "A=1\n"

        shell.run("mkdir -p private/credentials && openssl genrsa -out private.pem")
        shell.run("echo authority > ca.pem && dcos config set core.ssl_verify $PWD/ca.pem")
        shell.run(script("dcos", "service-account"))
        account = json.loads(shell.run("cat private/credentials/service-account"))
        assert account["private_key"] == shell.run("cat private.pem")
        assert shell.run("cat private/credentials/master-ca") == "authority\n"
