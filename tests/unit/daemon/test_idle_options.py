"""No option of the scheduler is ignored silently."""

import pytest

from holdfast.core.framework.config import Framework
from holdfast.daemon import command
from holdfast.daemon.idle_options import idle_options, refuse_incomplete
from holdfast.engine.exit import EXIT_BAD_INPUT, Fatal

FRAMEWORK = Framework("db", "nobody", "db-principal", "zk")


@pytest.fixture
def options(monkeypatch):
    """Returns the options that the scheduler reads from a command line."""

    def read(line):
        found = []
        monkeypatch.setattr(command, "_run", lambda options, _refused: found.append(options))
        monkeypatch.setattr(command, "close_memory", lambda: None)
        monkeypatch.setattr(command, "log_to_stderr", lambda: None)
        command.main([*line.split(), "--zookeeper=zk:2181"], standalone_mode=False)
        return found[0]

    return read


def named(lines):
    return [line.split()[0] for line in lines]


@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("--rebuild-lost db-0", "--rebuild-lost needs --rebuild"),
        ("--rebuild-use v", "--rebuild-use needs --rebuild"),
        ("--multi db --rebuild-services s", "--rebuild-services needs --rebuild"),
        ("--rebuild db --rebuild-services s", "--rebuild-services needs --multi"),
        ("--multi db --from-backup a/1", "holdfast service add SVC_YML --from a/1"),
        ("--from-time 2026-01-01", "--from-time needs --from-backup"),
    ],
)
def test_an_incomplete_request_is_refused_without_records_and_logged_with_them(options, line, why):
    with pytest.raises(Fatal, match=why) as raised:
        refuse_incomplete(options(line))
    assert raised.value.code == EXIT_BAD_INPUT
    given = [word for word in line.split() if word.startswith("--") and word != "--multi"]
    assert named(idle_options(options(line), FRAMEWORK, True, None)) == given


@pytest.mark.parametrize(
    ("made_by", "idle"),
    [
        (None, ["--restore-records", "--rebuild", "--rebuild-lost", "--from-backup"]),
        ("--restore-records", ["--rebuild", "--rebuild-lost", "--from-backup"]),
        ("--rebuild", ["--restore-records", "--from-backup"]),
    ],
)
def test_records_come_from_one_source(options, made_by, idle):
    given = options("--restore-records latest --rebuild db --rebuild-lost db-0 --from-backup a/1")
    assert named(idle_options(given, FRAMEWORK, True, made_by)) == idle


def test_a_first_start_from_a_backup_has_no_idle_option(options):
    given = options("--from-backup a/1 --from-time 2026-01-01 --principal db-principal")
    refuse_incomplete(given)
    assert list(idle_options(given, FRAMEWORK, False, None)) == []


def test_an_uninstall_makes_no_records(options, monkeypatch):
    monkeypatch.setenv("SDK_UNINSTALL", "true")
    (line,) = idle_options(options("--rebuild db"), FRAMEWORK, False, None)
    assert line == "--rebuild has no effect: SDK_UNINSTALL is set"


def test_options_of_many_services_are_named_for_a_single_one(options):
    line = "--reserve-discipline 1 --principal other --user other"
    assert named(idle_options(options(line), FRAMEWORK, True, None)) == line.split()[::2]
    assert list(idle_options(options(f"{line} --multi db"), FRAMEWORK, True, None)) == []


def test_half_of_a_pair_of_options_is_named(options):
    line = f"--multi db --secret-references --secrets-dir s --tls-ca-certificate {__file__}"
    idle = named(idle_options(options(line), FRAMEWORK, True, None))
    assert idle == ["--secrets-dir", "--tls-ca-certificate"]
