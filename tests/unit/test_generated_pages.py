"""The generated reference pages match the code."""

import pytest

from docs_site import generate


@pytest.mark.parametrize("name", generate.PAGES)
def test_the_page_is_current(name: str) -> None:
    page = (generate.REFERENCE / name).read_text()
    assert page == generate.current(name), "run: python -m docs_site.generate"


def test_a_changed_constant_changes_the_page(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("holdfast.mesos.calls.FAILOVER_TIMEOUT_SECONDS", 5400.0)
    assert "without a scheduler | 90 min |" in generate.current("timers.md")
