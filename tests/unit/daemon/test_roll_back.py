"""Exit code 0 of `--roll-back` tells a script that it may start the former release."""

import socket
import subprocess
import sys

import pytest

from holdfast.engine.exit import EXIT_RECORDS


@pytest.mark.slow
def test_a_rollback_that_is_stopped_before_zookeeper_answers_fails():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        options = ["--multi", "db", "--zookeeper", address, "--master", address, "--roll-back"]
        command = [sys.executable, "-m", "holdfast.daemon.main", *options]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as scheduler:
            try:
                silent.settimeout(60)
                with silent.accept()[0]:
                    scheduler.terminate()
                _, said = scheduler.communicate(timeout=60)
            finally:
                scheduler.kill()
    assert scheduler.returncode == EXIT_RECORDS, said
    assert "--roll-back: it was interrupted" in said
