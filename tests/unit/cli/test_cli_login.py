from base64 import b64encode
from typing import Any

import pytest
import requests
from click.testing import CliRunner

from holdfast_cli.main import main


@pytest.mark.parametrize(
    ("arguments", "sent"),
    [
        (["--user", "ann:pw"], f"Basic {b64encode(b'ann:pw').decode()}"),
        (["--token", "t2"], "Bearer t2"),
        ([], "Bearer t1"),
    ],
)
def test_an_option_counts_before_the_variables(
    arguments: list[str], sent: str, url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen = []
    real = requests.Session.send

    def send(self: requests.Session, request: requests.PreparedRequest, **more: Any) -> Any:
        seen.append(request.headers.get("Authorization"))
        return real(self, request, **more)

    monkeypatch.setattr(requests.Session, "send", send)
    environment = {"HOLDFAST_URL": url, "HOLDFAST_TOKEN": "t1", "HOLDFAST_USER": "bob:pw"}
    CliRunner(env=environment).invoke(main, [*arguments, "pod", "list"])
    assert seen == [sent]


def test_two_logins_are_refused(url: str) -> None:
    done = CliRunner().invoke(main, ["--user", "a:b", "--token", "t", "--url", url, "pod", "list"])
    assert (done.exit_code, "either --token or --user" in done.stderr) == (2, True)
