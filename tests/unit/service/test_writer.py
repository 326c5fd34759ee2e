"""The writer of svc.yml keeps every text, through Mustache and YAML."""

import random

import yaml

from holdfast.service.load import filled_in
from holdfast.service.writer import Raw, When, svc_yml_text

PIECES = (
    *("{{X}}", "{{{X}}}", "{{#X}}", "{{=< >=}}", "null", "true", "010", "<<", "settings:", "a: b"),
    *"{}[]'\"\\#:,-?*&!|>%@~ \n\n\n\t\raaé\x1b\x85\xa0\u2028\ue0f0\ufeff\U0001f600",
)


def read(text: str, **variables: str) -> object:
    return yaml.safe_load(filled_in(text, variables).text)


def test_any_text_stays_the_same_as_a_key_a_value_and_an_item() -> None:
    draw = random.Random(1)
    for _ in range(200):
        text = "".join(draw.choices(PIECES, k=draw.randrange(6)))
        service = {"cmd": text, "env": {text: text}, "args": [text], "script": f"a\n{text}"}
        assert read(svc_yml_text(service, comment=text), X="filled") == service


def test_the_file_is_short_and_readable() -> None:
    task = {"cmd": "cd data\nexec db\n", "cpus": 1.0, "env": {}, "user": None, "args": ["-v", "a"]}
    service = {"db": {"image": "db:1.4", "volume": {"path": "/data", "size": "1GB"}, **task}}
    assert svc_yml_text(service, "From db.json").splitlines() == [
        "# From db.json",
        "db:",
        "  image: db:1.4",
        "  volume: {path: /data, size: 1GB}",
        "  cmd: |",
        "    cd data",
        "    exec db",
        "  cpus: 1",
        "  args: ['-v', a]",
    ]


def test_tags_and_sections_are_written_only_on_request() -> None:
    text = svc_yml_text({"v": {When("S"): {"size": Raw("{{S}}")}, When("S", False): {"size": 1}}})
    assert read(text, S="5") == {"v": {"size": 5}}
    assert read(text) == {"v": {"size": 1}}
