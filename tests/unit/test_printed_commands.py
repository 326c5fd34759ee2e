"""Commands in messages get the options that they need to work as pasted."""

import pytest

from holdfast.printed_commands import of_its_service, with_scheduler, with_service


@pytest.mark.parametrize(
    "text",
    [
        "Type `holdfast{} pod replace a-0`, or `holdfast{} explain`.",
        "  Type: \x1b[1mholdfast{} recover\x1b[0m",
        "To go ahead, type:\n    holdfast{} restore latest",
        "`holdfast{} backup now a && holdfast{} connect -- -s`",
        "`holdfast maintenance end a`, `holdfast service add a`, `holdfast context use a`",
        "`holdfast pod list -s other`, `holdfast --url http://a/v1/service/b status`",
        "holdfast is healthy, says `dcos holdfast health`",
    ],
)
def test_only_commands_that_lack_a_service_get_it_once(text):
    once = with_service(text.replace("{}", ""), "db")
    assert once == with_service(once, "db") == text.replace("{}", " -s db")


def test_a_scheduler_is_added_only_where_none_is_named():
    text = "`holdfast{} status`, `holdfast context list`, `holdfast --url a status`"
    assert with_scheduler(text.format(""), "--context", "b") == text.format(" --context b")


def test_a_condition_of_a_service_names_it():
    condition = {"service": "/a/b", "text": "see `holdfast logs`", "command": "holdfast recover"}
    found = of_its_service(condition)
    assert found["text"] == "see `holdfast -s a/b logs`"
    assert found["command"] == "holdfast -s a/b recover"
