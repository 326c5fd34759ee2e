"""The operators' page in a real browser: what it shows, and the orders that it gives."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from axe_core_python.selenium import Axe
from selenium.webdriver import Chrome
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from holdfast import __version__
from holdfast.api.auth.credentials_file import CredentialsFile
from holdfast.core import operator_commands as od
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.plans.explain import Explanation
from holdfast.core.recovery.decision import RecoveryChoice, RecoveryDecision
from holdfast.engine.event_log import EventLogKind
from holdfast.mesos.agent_api import NoAnswer
from holdfast.mesos.sandbox import Output
from tests.chromium import NETWORK_CHANGED, Page, driving
from tests.older_executors import as_of
from tests.unit.api.agents import ToldAgents
from tests.unit.api.many import ManySource
from tests.unit.api.page_views import PANIC, ShownAgents, healthy, large, output, troubled
from tests.unit.api.pictures import Source, all_well, answered, canary, task, well
from tests.unit.api.serving import multi_app, serving, single_app
from tests.unit.api.test_api_access import KEY, document, pem, write
from tests.unit.api.test_api_paging import REFUSALS, many

pytestmark = pytest.mark.slow

PLACES = ("", "instance/etcd-4", "machines", "volumes", "backups", "plans", "endpoints", "events")


@pytest.fixture(scope="module")
def browser() -> Iterator[Chrome]:
    with driving() as driver:
        yield driver


@pytest.fixture
def source() -> Source:
    return Source(troubled())


@pytest.fixture
def page(browser: Chrome, source: Source) -> Iterator[Page]:
    with serving(single_app(source, agents=ShownAgents(source.view))) as url:
        yield Page(browser, url)


def complaints(browser: Chrome) -> list[str]:
    """What the console has of violations of the policy, missing files and faults."""
    logged = browser.get_log("browser")  # type: ignore[no-untyped-call]
    return [entry["message"] for entry in logged if NETWORK_CHANGED not in entry["message"]]


def test_every_view_is_complete_and_open_to_all(page: Page, browser: Chrome) -> None:
    seen = {
        "": ("6 of 9", PANIC, "decision-needed", "zone b", "0.42 of 0.5", "no offer fits"),
        "instance/etcd-4": (PANIC, "10.0.1.2", "LOG:  listening", "512 MB"),
        "instance/etcd-0": ("Use of resources is unknown: it is busy",),
        "instance/etcd-1": ("0.42 of 0.5", "120 of 128 MB", "Volume data"),
        "instance/etcd-8": ("no offer fits", "cpus: needs 0.5, has 0.1"),
        "plans": ("7 of 9 steps", "7 steps complete", "etcd-8:[member]", "not started"),
        "volumes": ("retired", "quarantined", "not in the records"),
        "machines": ("Zone b 3 machines", "unreachable", "(retired, of etcd-1)", "Free: 3 CPUs"),
        "endpoints": ("10.0.0.1:2379",),
        "events": ("declined 2 offers", "ann"),
    }
    complaints(browser)
    for place, texts in seen.items():
        page.open(place)
        page.see(*texts)
        found = Axe().run(browser)["violations"]
        assert not [(one["id"], one["nodes"][0]["html"]) for one in found], place
        asked = browser.execute_script(
            "return performance.getEntriesByType('resource').map((one) => one.name)"
        )
        assert all(one.startswith(page.url) for one in asked)
    assert browser.title.startswith("critical")
    assert complaints(browser) == []


def test_orders_are_given(page: Page, source: Source) -> None:
    page.open("instance/etcd-0")
    assert page.order("Restart etcd-0") == "pod restart etcd-0"
    page.order("Pause etcd-0")
    source.view = replace(source.view, paused={"etcd-0": frozenset({"member"})})
    page.order("Resume etcd-0")
    page.open("plans")
    page.order("Pause deploy")
    page.order("Force deploy etcd etcd-8:[member]")
    page.order("Start backup")
    page.open("volumes")
    page.order("Restore volume-old")
    assert [tuple(given.journal_subject()) for given in source.commands] == [
        (CommandVerb.POD_RESTART, "etcd-0"),
        (CommandVerb.POD_PAUSE, "etcd-0"),
        (CommandVerb.POD_RESUME, "etcd-0"),
        (CommandVerb.PLAN_INTERRUPT, "deploy"),
        (CommandVerb.PLAN_FORCE_COMPLETE, "deploy", "etcd", "etcd-8:[member]"),
        (CommandVerb.PLAN_START, "backup"),
        (CommandVerb.VOLUMES_RESTORE, "volume-old"),
    ]


@pytest.mark.parametrize(
    ("place", "name", "given"),
    [
        ("", "etcd-6", od.ReplacePod("etcd-6", empty=("etcd-6",))),
        ("volumes", "volume-old", od.DestroyVolume("volume-old")),
    ],
)
def test_what_loses_data_asks_for_the_name(
    page: Page, source: Source, place: str, name: str, given: od.Command
) -> None:
    verb = str(given.verb).split()[-1].capitalize()
    page.open(place)
    page.button(f"{verb} {name}").click()
    page.see(f"Type {name}", f"holdfast {given.verb} {name}")
    assert not page.button(verb).is_enabled()
    typed = page.browser.find_element(By.CSS_SELECTOR, "dialog input")
    typed.send_keys(name[:-1])
    assert not page.button(verb).is_enabled()
    typed.send_keys(name[-1] + Keys.ENTER)
    page.button("Close")
    assert source.commands == [given]


def test_a_refused_order_says_why_and_can_be_forced(page: Page, source: Source) -> None:
    source.reply = answered(409, message="1 of 1 is down already. Nothing was changed.")
    page.open("instance/etcd-4")
    page.button("Restart etcd-4").click()
    page.button("Restart").click()
    page.see("1 of 1 is down already")
    page.browser.find_element(By.CSS_SELECTOR, "dialog [type=checkbox]").click()
    page.see("holdfast pod restart etcd-4 --force")
    source.reply = answered(200)
    page.button("Restart").click()
    page.button("Close")
    assert [given.force for given in source.commands] == [False, True]


def test_a_deployment_is_watched_until_its_cause_is_told(page: Page, source: Source) -> None:
    """Without loading the page anew, and without moving what the reader looks at."""
    source.view = replace(all_well(), plans=(canary(0, 1, 2),))
    page.open()
    page.see("deploying", "zone zone-1")
    field = page.browser.find_element(By.CSS_SELECTOR, "[type=search]")
    field.send_keys("etcd-1")
    source.view = replace(
        source.view,
        recovery_decisions={"etcd-1": RecoveryDecision("etcd-1", RecoveryChoice.WAIT, PANIC, 0.0)},
        explanations={"etcd-1": Explanation(PANIC, {})},
        pods={
            **source.view.pods,
            "etcd-1": replace(source.view.pods["etcd-1"], tasks=(task(ready=False),)),
        },
    )
    text = page.see("2 of 3", PANIC)
    assert "etcd-0" not in text, "the filter is gone"
    assert page.browser.switch_to.active_element == field


def test_a_scheduler_that_is_away_leaves_its_last_picture(browser: Chrome, source: Source) -> None:
    with serving(single_app(source)) as url:
        page = Page(browser, url)
        page.open()
        page.see("critical", "6 of 9")
    page.see("cannot be reached", "This page is as of", "6 of 9")
    assert browser.title.startswith("unknown"), "the last verdict proves nothing"


def test_the_output_says_what_is_skipped_and_stays_after_an_error(browser, source) -> None:
    answers = [Output("1", "first\n", 1, gaps=("9 bytes are skipped",)), Output("1", "", 2, left=9)]
    answers.append(Output("1", "newest\n", 3))

    def answer(wanted):
        if not answers:
            raise NoAnswer("its agent is away")
        return answers.pop(0)

    with serving(single_app(source, agents=ToldAgents(answer))) as url:
        page = Page(browser, url)
        page.open("instance/etcd-4")
        page.see("its agent is away", "[9 bytes are skipped]", "first", "too much for", "newest")


def test_a_reader_sees_no_buttons_and_no_output(
    browser: Chrome, source: Source, tmp_path: Path
) -> None:
    write(tmp_path / "credentials.yml", document(anonymous="read-only"))
    (tmp_path / "key.pem").write_bytes(pem(KEY))
    credentials = CredentialsFile(tmp_path / "credentials.yml")
    app = single_app(source, credentials=credentials, agents=ToldAgents(output))
    with serving(app) as url:
        page = Page(browser, url)
        for place in PLACES:
            page.open(place)
            page.see("etcd", "Read-only access")
            page.see({"": "6 of 9", "instance/etcd-4": "512 MB"}.get(place, ""))
            assert page.buttons() == []
        assert "listening" not in page.text
        assert not source.events.before(None, 100, [EventLogKind.REFUSED])
        login = browser.find_element(By.LINK_TEXT, "Log in").get_attribute("href")
        browser.get(str(login).replace("//", "//ann:right@"))
        page.see("ann", "declined 2 offers")
        assert "Read-only access" not in page.text
        page.open("instance/etcd-4")
        page.order("Restart etcd-4")
    assert source.by == ["ann"]


def test_each_of_many_services_has_its_page(browser: Chrome) -> None:
    source = ManySource()
    with serving(multi_app(source)) as url:
        page = Page(browser, url)
        page.open()
        page.see("/team/etcd.prod", "2 of 3")
        address = f"{url}/v1/service/team__etcd.prod/"
        assert f"holdfast --url {address} orphans" in page.see_condition("quarantined")["text"]
        browser.find_element(By.LINK_TEXT, "/team/etcd.prod").click()
        page.see("3 instances")
        browser.find_element(By.LINK_TEXT, "etcd-0").click()
        page.button("Restart etcd-0").click()
        page.see(f"holdfast --url {address} pod restart etcd-0")
        page.button("Restart").click()
        page.button("Close").click()
        browser.find_element(By.LINK_TEXT, "All services").click()
        page.see("1 service", f"Scheduler {__version__}. Executors:")
    assert [(given.verb, given.target) for given in source.commands] == [
        (CommandVerb.POD_RESTART, "etcd-0")
    ]


def rows(page: Page) -> int:
    return len(page.browser.find_elements(By.CSS_SELECTOR, "tbody tr"))


def test_a_thousand_instances_are_shown_in_pages(browser: Chrome) -> None:
    source = Source(large())
    with serving(single_app(source)) as url:
        page = Page(browser, url)
        page.open()
        page.see("1000 instances", "1 to 100 of 1000", "etcd-900")
        assert rows(page) == 100
        browser.execute_script("scrollTo(0, 2000)")
        mended = replace(source.view.pods["etcd-900"], tasks=(task(),))
        source.view = replace(source.view, pods={**source.view.pods, "etcd-900": mended})
        page.see("991 of 1000")
        moved = abs(browser.execute_script("return scrollY") - 2000)  # by the row that has left
        assert moved < 100, "the reader has lost the place"
        page.button("Next").click()
        page.see("101 to 200 of 1000", "etcd-150")
        browser.find_element(By.CSS_SELECTOR, "input[type=search]").send_keys("etcd-777")
        page.see("1000 instances", "etcd-777")
        assert rows(page) == 1
        for place, texts in {
            "instance/etcd-777": ("Volume", "Tasks"),
            "volumes": ("1 to 100 of 1002", "retired", "quarantined"),
            "machines": ("machines", "Without it"),
            "plans": ("1000 of 1000 steps",),
            "endpoints": ("more, which holdfast endpoints lists",),
        }.items():
            page.open(place)
            page.see(*texts)


def test_conditions_and_agents_that_are_not_listed_are_counted(browser: Chrome) -> None:
    view = large(400)
    why = Explanation("it waits until an offer fits", REFUSALS)
    names = [f"etcd-{n}" for n in range(400)]
    stalled = dict.fromkeys(names, view.taken_at - 600)
    view = replace(
        view,
        pods={},
        recovery_decisions={},
        explanations=dict.fromkeys(names, why),
        starting_since=stalled,
    )
    with serving(single_app(Source(view))) as url:
        page = Page(browser, url)
        page.open()
        page.see("Conditions: 400 error", "Not listed here: 300 instance-stalled")
        page.open("instance/etcd-399")
        page.see("etcd-399 has not started", "hostname:UNIQUE (200), cpus (1)")


def test_many_services_are_shown_in_pages(browser: Chrome) -> None:
    with serving(multi_app(ManySource(view=many(120, {117})))) as url:
        page = Page(browser, url)
        page.open()
        page.see("120 services", "119 healthy", "Conditions of db117", "1 to 100 of 120")
        page.button("Next").click()
        page.see("101 to 120 of 120", "db119")


def test_what_is_well_is_calm(page: Page, source: Source) -> None:
    source.view = healthy()
    page.open()
    page.see("No conditions", "3 of 3", "Leader\netcd-1", "test restore passed")
    page.see("Serving: 3 of 3")
    assert (page.verdict(), page.conditions()) == ("healthy", [])
    assert page.browser.title == "Overview · etcd"
    assert page.buttons() == []
    source.view = well()
    page.see("2 of 3", f"Scheduler {__version__}. Executors: 2 of {__version__}.")
    executor = {"executor_id": {"value": "executor-1"}, "command": {}}
    older = replace(source.view.pods["etcd-1"], executor=as_of("0.1.0", executor))
    source.view = replace(source.view, pods={**source.view.pods, "etcd-1": older})
    page.see("Older executor until the next restart, in 1 instance: etcd-1 (0.1.0).")


def test_a_canary_is_found_and_let_go(page: Page, source: Source) -> None:
    source.view = replace(well(), plans=(canary(),))
    page.open()
    assert page.see_condition("plan-waiting")["subject"] == "plan deploy"
    page.browser.find_element(By.LINK_TEXT, "Plans").click()
    page.order("Resume deploy etcd")
    assert source.commands == [od.ContinuePlan("deploy", "etcd")]
