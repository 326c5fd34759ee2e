"""Sizes, durations and CPUs with units."""

import click
import pytest

from holdfast.daemon.main import main as scheduler
from holdfast.daemon.settings import read_settings
from holdfast.inputs.units import CPUS, MEGABYTES, SECONDS
from holdfast_cli.data.volumes import grow_volume
from holdfast_cli.dcos_plugin.package_options import with_bare_numbers
from holdfast_cli.start.dcos_package import wrong_options


@pytest.mark.parametrize(
    ("unit", "texts", "number"),
    [
        (MEGABYTES, "1Gi|1G|1gb|1 GiB|1\xa0GB|1024M|1024m|1048576k|1073741824B", 1024),
        (MEGABYTES, "1.5T", 1572864),
        (MEGABYTES, "0.1GB|.1G", 103),
        (MEGABYTES, "1.024MB", 1.024),
        (MEGABYTES, "|512|G|1,5GB|-1G|1G512M|5s|1e3M|1GBs|1.G|1 000 MB", None),
        (SECONDS, "90m|1h30m|1h 30min|1.5 hours|5400s|5400000ms", 5400),
        (SECONDS, "5M|1mo|1h30|30m1h|1m1m|1GB|1:30", None),
        (CPUS, "500m", 0.5),
        (CPUS, "500M|1G|50%", None),
    ],
)
def test_conversions(unit, texts, number):
    assert {text: unit.convert(text) for text in texts.split("|")} == dict.fromkeys(
        texts.split("|"), number
    )


def test_arguments():
    given = grow_volume.make_context("grow", ["db", "10GB", "--timeout", "5m"]).params
    assert (repr(given["size"]), given["timeout"]) == ("10240", 300)
    words = ["--session-timeout", "1m", "--renew-certificates", "4w"]
    given = scheduler.make_context("scheduler", words).params
    assert (given["session_timeout"], given["renew_certificates"]) == (60, 28)


@pytest.mark.parametrize("size", ["0", "1.5", "10s", "nan"])
def test_a_wrong_argument_names_the_unit(size):
    with pytest.raises(click.BadParameter, match="write it in MB, or with a unit"):
        grow_volume.make_context("grow", ["db", size])


def test_variables_of_the_scheduler():
    names = ("EXECUTOR_CPUS", "EXECUTOR_MEM_MB", "IMPLICIT_RECONCILIATION_PERIOD_MS")
    found = read_settings(dict(zip(names, ("200m", "1Gi", "5m"), strict=True)))
    assert (found.executor.cpus, found.executor.memory_mb) == (0.2, 1024)
    assert found.core_settings.reconciliation_seconds == 300


def test_options_of_the_package():
    given = {"service": {"name": "1G", "cpus": "500m", "mem": "1Gi"}, "nodes": 3}
    expected = {"service": {"name": "1G", "cpus": 0.5, "mem": 1024}, "nodes": 3}
    assert repr(with_bare_numbers(given)) == repr(expected)


@pytest.mark.parametrize(
    ("kind", "value", "remedy"),
    [
        ("integer", "2048", "without quotes"),
        ("integer", "much", "Memory, MB."),
        ("integer", None, "remove the key"),
        ("string", [], "one text in double quotes"),
    ],
)
def test_an_option_of_the_wrong_type_has_its_remedy(kind, value, remedy):
    schema = {"properties": {"a": {"type": kind, "description": "Memory, MB."}}}
    ((_, message),) = wrong_options(schema, {"a": value})
    assert remedy in message
