from pathlib import Path

import pytest

from holdfast.service.model import ServiceSpec
from tests.unit.rebuild.watched import SVC_YML, read


@pytest.fixture
def spec(tmp_path: Path) -> ServiceSpec:
    return read(tmp_path, SVC_YML)
