"""Helpers of tests/services must not let a test pass by finding nothing."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from tests.services import harness


def test_output_is_found_under_any_service_name_and_missed_loudly(tmp_path: Path) -> None:
    service = Mock(cluster=Mock(directory=tmp_path), get=lambda _path: ["id"])
    executors = tmp_path / "agent-1/agents/0/work/slaves/s/frameworks/id/executors"
    sandbox = executors / "redis-sentinel__redis-0__1/runs/latest"
    sandbox.mkdir(parents=True)
    (sandbox / "stderr").write_text("words")
    assert harness.said(service, "redis") == "words"
    with pytest.raises(AssertionError, match="found no"):
        harness.said(service, "kafka")
