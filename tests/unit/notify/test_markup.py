"""The output of a task stays text at each receiver. Nothing is sent: `requests` is replaced."""

import json
import re
from dataclasses import replace
from unittest.mock import patch

import pytest

from holdfast.notify.markup import BREAK, inert
from tests.unit.notify.test_targets import FIRING, TOKEN, target
from tests.web_server import answering

OUTPUT = (
    '<a href="https://m.example">MARK</a> &lt;i&gt; [x](https://m.example) <!channel> <@123>'
    " @everyone x@here in <module>"
)
MESSAGE = replace(FIRING, title=f"db-0: {OUTPUT}", text=f"It said:\n{OUTPUT}")
LIVE = re.compile(r"<a |<i>|<module|<!channel|<@123|\]\(https|@everyone|@here")
SLACK = "slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ"
DISCORD = f"discord://{'1' * 24}/{'t' * 64}"
TELEGRAM = "tgram://123456789:abcdefg_hijklmnop/100"


def sent(folder, url, message=MESSAGE):
    with patch("requests.Session.request") as request:
        answer = request.return_value
        answer.status_code, answer.headers = 200, {}
        answer.content, answer.text = (b"ok", "ok") if "slack" in url else (b'{"ok":true}', "")
        target(folder, apprise=url)(message)
    (call,) = request.call_args_list
    return json.loads(call.kwargs["data"])


@pytest.mark.parametrize(
    "url",
    [
        TELEGRAM,
        f"{TELEGRAM}?format=markdown",
        DISCORD,
        f"{DISCORD}?format=markdown",
        f"{SLACK}?format=markdown",
        "gchat://workspace/key/token",
        "mmost://127.0.0.1/3ccdd113474722377935511fc85d3dd4",
        "rocket://web/token@127.0.0.1",
        "workflow://127.0.0.1:443/abc/def",
    ],
)
def test_chats_get_no_tag_link_or_mention(tmp_path, url):
    body = json.dumps(sent(tmp_path, url), ensure_ascii=False)
    assert "MARK" in body
    assert "module" in body
    assert LIVE.findall(body) == []


def test_slack_gets_escaped_text_without_markdown(tmp_path):
    body = sent(tmp_path, SLACK)
    assert body["mrkdwn"] is False
    assert "&lt;!channel&gt;" in body["attachments"][0]["text"]


def test_a_workflow_of_slack_gets_no_mention_in_the_title(tmp_path):
    text = sent(tmp_path, "https://hooks.slack.com/triggers/T1/1/abc")["text"]
    assert text.count("!channel") == 2
    assert "<!channel" not in text


def test_discord_shows_the_signs_of_markdown(tmp_path):
    body = sent(tmp_path, DISCORD, replace(FIRING, text="in __init__: ||a|| *b*"))
    assert body["content"].endswith(r"in \_\_init\_\_: \|\|a\|\| \*b\*")


def test_programs_get_the_exact_text(tmp_path):
    body = sent(tmp_path, "json://127.0.0.1")
    assert (body["title"], body["message"]) == (MESSAGE.title, MESSAGE.text)


def test_opsgenie_gets_no_html(tmp_path):
    with answering() as server:
        target(tmp_path, opsgenie=TOKEN, **{"opsgenie-url": server.url})(MESSAGE)
    description = json.loads(server.asked[0].body)["description"]
    assert LIVE.findall(description) == []
    assert description.replace(BREAK, "") == MESSAGE.text


def test_a_long_text_is_cut_to_what_the_service_accepts(tmp_path):
    body = sent(tmp_path, f"pagerduty://{'k' * 32}@{TOKEN}", replace(FIRING, text="lost\n" * 400))
    assert 900 < len(body["payload"]["summary"]) <= 1024


def test_the_url_can_leave_a_long_text_to_the_service(tmp_path):
    url = f"pagerduty://{'k' * 32}@{TOKEN}?overflow=upstream"
    body = sent(tmp_path, url, replace(FIRING, text="lost\n" * 400))
    assert body["payload"]["summary"].count("lost") >= 400


def test_commands_and_addresses_can_still_be_copied():
    text = "Type `holdfast pod replace db-0 && ls`; 1 < 2; ann@example.com; db-0:[server] failed"
    assert inert(text) == text
