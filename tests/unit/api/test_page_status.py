"""The web page in a real browser: conditions, backups, copying, phones, and how it is updated."""

import time
from dataclasses import replace

import pytest
import requests
from axe_core_python.selenium import Axe
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from starlette.responses import Response

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.api.page import FOLDER
from holdfast.core.plans.explain import Explanation
from holdfast.core.records.catalog import ListingGap
from holdfast.service.model import EndpointSpec
from tests.chromium import Page, driving
from tests.unit.api.many import ManySource
from tests.unit.api.page_views import ShownAgents, filling, healthy, large, troubled
from tests.unit.api.pictures import Source
from tests.unit.api.serving import multi_app, serving, single_app
from tests.unit.core.backups.saved import listed, saved

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def browser():
    with driving() as driver:
        yield driver


@pytest.mark.parametrize(
    ("make", "is_cut"), [(troubled, False), (filling, False), (lambda: large(2500), True)]
)
def test_the_page_shows_the_conditions_of_the_api(browser, make, is_cut):
    """Of 2500 instances more fail than the status lists."""
    with serving(single_app(Source(make()))) as url:
        told = requests.get(f"{url}/v1/conditions", timeout=60).json()
        listed_only = requests.get(f"{url}/v1/status", timeout=60).json()["conditions"]
        assert (len(listed_only) < len(told["conditions"])) == is_cut
        page = Page(browser, url)
        page.open()
        shown = page.conditions()
        assert page.verdict() == told["verdict"] != "healthy"
    keys = ("code", "severity", "subject")
    assert [[one[key] for key in keys] for one in shown] == [
        [one[key] for key in keys] for one in told["conditions"]
    ]
    for one, condition in zip(shown, told["conditions"], strict=True):
        for words in ("since", condition["severity"], condition["data"], condition["command"]):
            assert words in one["text"]


def test_each_severity_has_its_own_colour_and_sign(browser):
    with serving(single_app(Source(troubled()))) as url:
        page = Page(browser, url)
        page.open()
        page.verdict()
        looks = browser.execute_script(
            """const badge = document.querySelector(".condition .badge");
            return ["good", "info", "warning", "error", "critical"].map((severity) => {
              badge.dataset.severity = severity;
              const sign = getComputedStyle(badge, "::before").content;
              return [getComputedStyle(badge).backgroundColor, sign];
            });"""
        )
    assert [len(set(each)) for each in zip(*looks, strict=True)] == [5, 5]


def test_a_volume_that_fills_up_and_a_backup_under_way_have_bars(browser):
    with serving(single_app(Source(filling()))) as url:
        page = Page(browser, url)
        page.open()
        page.see("backup nightly of etcd-0", "33 %", "holdfast connect")
        severity = page.see_condition("volume-filling")["severity"]
        (marked,) = browser.find_elements(By.CSS_SELECTOR, ".share[data-severity]")
        assert (marked.text, marked.get_attribute("data-severity")) == ("480 of 512 MB", severity)
        browser.implicitly_wait(30)
        plot = browser.find_element(By.CSS_SELECTOR, ".plot")
        browser.implicitly_wait(0)
        assert " ".join(plot.accessible_name.split()) == "From 150 MB to 480 MB in 5 h"
        points = plot.find_element(By.TAG_NAME, "polyline").get_attribute("points").split()
        assert (points[0], points[-1]) == ("0.0,70.7", "100.0,6.3")


def test_a_repository_is_read_once_and_never_shown_as_empty_if_it_cannot_be(browser):
    answers = [
        listed(unread=[ListingGap("archive", FailureCode.WRONG_PASSWORD, "the password is wrong")]),
        RuntimeError("the listing broke"),
        listed(saved(length=2_500_000), saved("0000000f", stored={"damaged": True})),
    ]
    asked = []

    def find(*_):
        asked.append(answers[len(asked)])
        if isinstance(asked[-1], Exception):
            raise asked[-1]
        return asked[-1]

    source = Source(healthy())
    with serving(single_app(source, find_backups=find)) as url:
        page = Page(browser, url)
        page.open("backups")
        text = page.see("Repository archive cannot be read", "password is wrong", "succeeded")
        assert "no backups" not in text
        source.view = replace(filling(), backup_runs=source.view.backup_runs)
        page.see("backup nightly of etcd-0")
        assert len(asked) == 1
        page.button("Read again").click()
        assert "no backups" not in page.see("The list of backups cannot be read")
        page.button("Read again").click()
        page.see("1a2b3c4d", "2.5 MB", "NO: damaged")
        page.order("Start backup nightly")
    assert [tuple(each.journal_subject())[1:] for each in source.commands] == [("backup-nightly",)]


@pytest.mark.parametrize(("host", "is_secure"), [("127.0.0.1", True), ("db.example", False)])
def test_a_command_is_copied_also_over_plain_http(browser, host, is_secure):
    view = troubled() if is_secure else filling()  # so that each copies another command
    with serving(single_app(Source(view), names=[host])) as url:
        page = Page(browser, url.replace("127.0.0.1", host))
        page.open()
        page.verdict()
        assert browser.execute_script("return 'clipboard' in navigator") == is_secure
        command = browser.find_element(By.CSS_SELECTOR, ".condition .command code").text
        page.button(f"Copy {command}").click()
        browser.implicitly_wait(30)
        told = browser.find_element(By.CSS_SELECTOR, "[data-told]").get_attribute("data-told")
        browser.implicitly_wait(0)
        field = browser.find_element(By.CSS_SELECTOR, "[type=search]")
        field.send_keys(Keys.CONTROL, "v")
        assert (told, field.get_attribute("value")) == ("Copied", command)


def test_an_update_keeps_the_selection_the_focus_and_the_dialog(browser):
    source = Source(healthy())
    with serving(single_app(source)) as url:
        page = Page(browser, url)
        page.open()
        page.see("3 of 3")
        link = browser.find_element(By.CSS_SELECTOR, "tbody a[href$='etcd-1']")
        browser.execute_script(
            "arguments[0].focus(); getSelection().selectAllChildren(arguments[0])", link
        )
        source.view = filling()  # which moves that row to the top
        page.see_condition("volume-filling")
        assert browser.find_element(By.CSS_SELECTOR, "tbody a") == link
        assert browser.switch_to.active_element == link
        assert browser.execute_script("return String(getSelection())") == "etcd-1"

        source.view = troubled()
        page.button("Replace etcd-6").click()
        page.see("Type etcd-6")
        typed = browser.find_element(By.CSS_SELECTOR, "dialog input")
        typed.send_keys("etcd")
        source.view = healthy()
        page.see("No conditions")
        assert browser.switch_to.active_element == typed
        assert typed.get_attribute("value") == "etcd"


def test_an_endpoint_may_be_a_text(browser):
    view = healthy()
    text = EndpointSpec("connect", template="connect.txt", content="Ask the first member.\n")
    service = replace(view.service, endpoints=(text,))
    with serving(single_app(Source(replace(view, service=service)))) as url:
        page = Page(browser, url)
        page.open("endpoints")
        assert "Ask the first member." in page.see("Endpoint connect", "10.0.0.1:2379")


def test_what_a_task_wrote_is_never_markup(browser):
    markup = "<img src=x onerror=alert(1)>"
    view = replace(troubled(), explanations={"etcd-8": Explanation(markup, {markup: markup})})
    with serving(single_app(Source(view))) as url:
        page = Page(browser, url)
        page.open("instance/etcd-8")
        assert page.see(markup).count(markup) >= 3
        assert not browser.find_elements(By.TAG_NAME, "img")
        page.open("instance/%E0")
        page.see("There is no pod instance")
        assert page.browser.title.startswith("critical")


@pytest.mark.parametrize("file", ["service.js", "usage.js", "style.css"])
def test_a_file_that_fails_to_load_leaves_no_empty_page(browser, file):
    app, failed = single_app(Source(healthy())), []

    async def failing_at_first(scope, receive, send):
        if scope.get("path") == "/":
            failed.append(not failed)
        is_lost = scope.get("path", "").endswith(file) and failed[-1]
        await (Response(status_code=502) if is_lost else app)(scope, receive, send)

    with serving(failing_at_first) as url:
        page = Page(browser, url)
        page.open()
        deadline = time.monotonic() + 60
        while len(failed) < 2:
            assert time.monotonic() < deadline, "the page was not loaded again"
            time.sleep(0.05)
        page.see("3 of 3")


@pytest.mark.parametrize("many", [False, True])
def test_the_page_works_below_the_path_of_a_proxy(browser, many):
    app = multi_app(ManySource()) if many else single_app(Source(troubled()))
    prefix, outside = "/service/db", []

    async def proxy(scope, receive, send):
        path = scope.get("path", prefix)
        if not path.startswith(prefix):
            outside.append(path)
        await app({**scope, "path": path.removeprefix(prefix)}, receive, send)

    with serving(proxy) as url:
        page = Page(browser, url + prefix)
        page.open()
        page.see_condition("quarantined")
        if many:
            browser.find_element(By.LINK_TEXT, "/team/etcd.prod").click()
        page.see("instances")
    assert outside == []


def test_both_pages_have_the_script_that_the_policy_allows():
    pages = [file.read_text() for file in FOLDER.glob("*.html")]
    scripts = [page.partition("<script>")[2].partition("</script>")[0] for page in pages]
    assert len(scripts) == 2
    assert scripts[0] == scripts[1] != ""


VIEWS = {
    "": "instances",
    "instance/etcd-1": "LOG:",
    "machines": "Zone a",
    "volumes": "In use",
    "backups": "1a2b3c4d",
    "plans": "deploy",
    "endpoints": "Endpoint ",
    "events": "declined",
}


@pytest.mark.parametrize(
    ("make", "scheme"), [(troubled, "dark"), pytest.param(filling, "light", marks=pytest.mark.long)]
)
def test_every_view_fits_a_phone_and_is_accessible(make, scheme):
    view = make()
    app = single_app(
        Source(view), agents=ShownAgents(view), find_backups=lambda *_: listed(saved())
    )
    with driving() as browser, serving(app) as url:
        screen = {"width": 360, "height": 740, "deviceScaleFactor": 1, "mobile": False}
        browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", screen)
        colours = {"features": [{"name": "prefers-color-scheme", "value": scheme}]}
        browser.execute_cdp_cmd("Emulation.setEmulatedMedia", colours)
        page = Page(browser, url)
        for place, text in VIEWS.items():
            page.open(place)
            page.see(text)
            assert browser.execute_script("return document.documentElement.scrollWidth") <= 360
            found = Axe().run(browser)["violations"]
            assert not [(one["id"], one["nodes"][0]["html"]) for one in found], place
