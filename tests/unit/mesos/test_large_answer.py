"""An answer that is parsed while it arrives is the same as one that is parsed at once."""

import json

import pytest

from holdfast.mesos.large_answer import parse_answer

AGENTS = [
    {"agent_info": {"hostname": f"hôst-{n}", "note": '], {"agents":['}, "weight": n / 3}
    for n in range(40)
]
LISTED = {"agents": AGENTS, "recovered_agents": [{"hostname": "late"}]}
ANSWERS = [
    {"type": "GET_AGENTS", "get_agents": LISTED},
    {"get_agents": LISTED, "type": "GET_AGENTS"},
    {"get_agents": dict(reversed(LISTED.items()))},
    {"get_agents": {"agents": []}},
    {"get_agents": {}},
    {"get_state": {"get_agents": LISTED, "get_tasks": {}}},
    {"get_state": {"get_tasks": {"tasks": ["x" * 300]}, "get_agents": LISTED}},
]


def in_pieces(text, size):
    return (text[at : at + size] for at in range(0, len(text), size))


def hostname(agent):
    return agent["agent_info"]["hostname"]


@pytest.mark.parametrize("size", [1, 7, 1000, 1 << 20])
@pytest.mark.parametrize("indent", [None, 2])
@pytest.mark.parametrize("answer", ANSWERS)
def test_wherever_it_is_cut(answer, indent, size):
    text = json.dumps(answer, indent=indent, ensure_ascii=False).encode()
    whole = json.loads(text, object_hook=lambda d: hostname(d) if "agent_info" in d else d)
    assert parse_answer(in_pieces(text, size), hostname) == whole


def test_an_answer_that_breaks_off_is_no_shorter_list():
    text = json.dumps({"get_agents": {"agents": AGENTS[:4]}}).encode()
    for end in range(len(text)):
        with pytest.raises(json.JSONDecodeError):
            parse_answer(in_pieces(text[:end], 50), hostname)


def test_an_agent_is_taken_before_the_rest_has_arrived():
    pieces = in_pieces(json.dumps(ANSWERS[0]).encode(), 100)
    unread = []
    parse_answer(pieces, lambda agent: unread.append(pieces.gi_frame is not None))
    assert all(unread[:30])
