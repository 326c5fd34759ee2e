"""The page of a service with replicated volumes, in a real browser."""

import pytest
from axe_core_python.selenium import Axe

from holdfast.core import operator_commands as od
from tests.chromium import Page, driving
from tests.unit.api import replicated_pictures as made
from tests.unit.api.page_views import ShownAgents
from tests.unit.api.pictures import Source
from tests.unit.api.serving import serving, single_app
from tests.unit.api.test_page import complaints

SEEN = {
    "": ("Storage fast", "2 of 3 copies", "it fails over in 40 s", "lack copies"),
    "instance/etcd-1": ("Volume data is in storage fast: host-2 has a whole copy.",),
    "volumes": ("Replicated", "degraded", "vol0@first", "another installation", "storage fast"),
}


@pytest.mark.long
def test_it_shows_copies_and_snapshots_and_gives_their_orders():
    view = made.lost(made.with_unused(made.healthy()))
    source = Source(made.with_pool(view, degraded=4, fewest_copies=2))
    with driving() as browser, serving(single_app(source, agents=ShownAgents(source.view))) as url:
        page = Page(browser, url)
        for place, texts in SEEN.items():
            page.open(place)
            page.see(*texts)
            assert [each["id"] for each in Axe().run(browser)["violations"]] == []
        page.order("Restore vol0@first")
        page.open()
        page.button("Fail over etcd-0").click()
        assert "Replace etcd-0" not in page.buttons()
        page.button("Fail over").click()
        page.button("Close")
        assert source.commands == [od.RestoreVolume("vol0@first"), od.FailOverPod("etcd-0")]
        assert complaints(browser) == []
