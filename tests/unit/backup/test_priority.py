"""The restic that saves gets the processor before those that are started beside it."""

import os

from holdfast.agent.backup.restic_runner import Options, Runner


def test_calls_give_way_only_while_a_backup_waits_for_its_data(tmp_path):
    program = tmp_path / "restic"
    program.write_text("#!/bin/sh\nnice\n")
    program.chmod(0o700)
    variables = {"RESTIC_REPOSITORY": str(tmp_path), "PATH": os.environ["PATH"]}
    runner, own = Runner(str(program), variables, "folder", Options()), os.nice(0)
    assert int(runner.attempt("snapshots").output) == own
    runner.early[("backup",)] = runner.start(("backup",), runner.urls[0])
    assert int(runner.attempt("snapshots").output) == min(own + 5, 19)
    assert int(runner.attempt("backup").output) == own
