"""The reference of svc.yml explains every key that the reader accepts."""

import re
from pathlib import Path

import pytest

from docs_site import svc_keys
from holdfast.inputs.keys import Keys
from holdfast.service import vocabulary

DOCS = Path(__file__).parents[2] / "docs" / "reference"


def test_the_index_has_every_mapping_of_the_format() -> None:
    known = {name for name, keys in vars(vocabulary).items() if isinstance(keys, Keys)}
    shown = [keys for _, _, keys in svc_keys.MAPPINGS]
    assert {name for name in known if getattr(vocabulary, name) not in shown} == set()


def test_the_index_links_each_mapping_to_its_section() -> None:
    row = "| [`pods.*.hooks.*`](svc-yml/plans.md#hooks) | `cmd`, `timeout` |\n"
    assert row in svc_keys.index()


@pytest.mark.parametrize(
    ("path", "section", "keys"), svc_keys.MAPPINGS, ids=[row[0] for row in svc_keys.MAPPINGS]
)
def test_the_linked_page_names_each_key(path: str, section: str, keys: Keys) -> None:
    page = (DOCS / section.partition("#")[0]).read_text()
    code = " ".join(re.findall(r"(?s)```.*?```|``.*?``|`[^`]+`", page))
    assert set(keys.allowed) - set(re.findall(r"[\w-]+", code)) == set(), f"{section} lacks keys"
