"""`status`, `explain` and `conditions` of large services: short, and with the way to the rest."""

import json

import pytest

from tests.unit.api.many import ManySource
from tests.unit.api.page_views import large
from tests.unit.api.serving import multi_app, serving
from tests.unit.api.test_api_paging import many, waiting


def test_the_status_counts_all_states_and_has_pages(run, source):
    source.view = large(500)
    assert "lists all\nIn all: 5 down, 495 running" in run("status").stdout
    assert "etcd-499" in run("status", "--match", "etcd-499").stdout
    assert len(json.loads(run("status", "--json").stdout)["instances"]) == 500
    last = json.loads(run("status", "--json", "--offset", "498", "--limit", "5").stdout)
    assert [each["name"] for each in last["instances"]] == ["etcd-498", "etcd-499"]


@pytest.mark.slow
def test_explain_lists_some_and_says_how_to_see_the_rest(run, source):
    source.view = waiting()
    told = run("explain").stdout
    assert "and 11 more: `holdfast explain --all` lists all" in told
    assert "and 181 more: `holdfast explain etcd-70 --all` lists all" in told
    assert "that they fail: hostname:UNIQUE (200), cpus (1)" in told
    assert "etcd-99: it waits" in run("explain", "--all").stdout
    assert run("explain", "etcd-99").stdout.count("host-") == 99
    assert run("explain", "etcd-99", "--all").stdout.count("host-") == 200
    whole = json.loads(run("explain", "--json").stdout)
    assert (len(whole["pods"]), len(whole["pods"][-1]["agents"])) == (31, 201)


def test_an_empty_page_does_not_say_that_nothing_waits(run, source):
    source.view = waiting()
    told = run("explain", "--match", "none").stdout
    assert "No pod instance waits" not in told
    assert "and 31 more" in told


def test_conditions_with_a_limit_count_the_rest(run, source):
    source.view = waiting()
    assert "and 28 more" in run("conditions", "--limit", "2").stdout


@pytest.mark.parametrize("arguments", [("etcd-0", "--limit", "1"), ("--limit", "-1")])
def test_bad_options(run, arguments):
    assert run("explain", *arguments).exit_code == 2


def test_of_many_services_the_worst_are_shown(run):
    source = ManySource(view=many(60, {57}))
    with serving(multi_app(source)) as url:
        told = run("status", at=url).stdout
        assert "db57" in told
        assert "and 10 more" in told
        assert "59 healthy" in told
        assert "db59" in run("status", "--all", at=url).stdout
        told = run("explain", at=url).stdout
        assert [line for line in told.splitlines() if line.startswith("==")] == ["== db57"]
        assert "59 of 60 services are left out" in told
        assert run("explain", "--all", at=url).stdout.count("== db") == 60
        source.view = many(60, ())
        assert run("explain", at=url).stdout.startswith("All 60 services are healthy")
