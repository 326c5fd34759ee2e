"""A credential goes only to the exact origin that the operator has configured.

The first tests find every function that can send one. A new one must use `open_session` with a
`Login`, or get a row here that says where its origin comes from.
"""

import ast
import re

import pytest
import requests

from holdfast.http_session import Login, open_session, origin_of
from holdfast.mesos.access import Access, leader_at
from holdfast.mesos.inventory import ask_operator
from tests.source_index import Function, functions, where
from tests.web_server import answering

NO_CREDENTIAL = "it sends no credential"
MASTER = "the master of --master or ZooKeeper, or the leader that this master names"
AGENT = "an agent at the address that the master reports"
LOGIN = "it hands the header to a `Login`"

OWN_CLIENTS = {
    "agent.backup.download:_request": NO_CREDENTIAL,
    "conda.cache:download": NO_CREDENTIAL,
    "doctor.probe:post": NO_CREDENTIAL,
    "mesos.pipeline:_new": "it takes its headers from a session, and follows no redirect",
    "holdfast_executor.downloads.source:_get": "it keeps each login under its origin",
    "holdfast_executor.pull.source:__init__": "`_follow` drops the login at another origin",
}

HEADERS = {
    "holdfast_cli.client.connection:access_for": LOGIN,
    "holdfast_cli.client.connection:credentials": LOGIN,
    "holdfast_cli.dcos:_access": LOGIN,
    "mesos.service_account:__call__": LOGIN,
    "pymesos.executor:__call__": LOGIN,
    "mesos.service_account:_again_when_unauthorized": "it repeats a request that had the token",
    "notify.targets:_opsgenie": "one request to the URL of the route",
    "images.registry:_ask": "its caller drops the login at another origin",
    "holdfast_executor.connection:request_head": "the executor's own agent, without redirects",
    "holdfast_executor.websocket:__init__": "the scheduler that gave the token, without redirects",
    "holdfast_executor.downloads.source:_get": "the origin of the URI that has the login",
    "holdfast_executor.pull.source:_follow": "it drops the login at another origin",
    "holdfast_executor.contract.credentials:": NO_CREDENTIAL,
}

LOGINS = {
    "http_session:at": "its caller has a row",
    "adoption.marathon:_login": "--marathon-url, or the service account's login server",
    "holdfast_cli.client.connection:open_session": "its caller has a row",
    "holdfast_cli.client.connection:_exchange": "--url, the context or DCOS_URL",
    "holdfast_cli.dcos:_services": "DCOS_URL",
    "holdfast_cli.dcos_plugin.cosmos:_ask": "DCOS_URL",
    "holdfast_cli.start.marathon.download:download": "the URL beside --marathon-user, or DCOS_URL",
    "mesos.access:login": "its caller has a row",
    **dict.fromkeys(
        (
            "adoption.old_framework:kill_as",
            "adoption.surveyor:_act",
            "adoption.surveyor:_master_version",
            "daemon.lost_records:_ask_cluster",
            "engine.quotas:answer",
            "mesos.agent_api:agent_urls",
            "mesos.channel:__init__",
            "mesos.channel:_post",
            "mesos.channel:send_all",
            "mesos.inventory:ask_master",
            "mesos.inventory:ask_operator",
            "mesos.leader_http:_problem",
            "mesos.machines:ask_agents",
            "mesos.machines:ask_machines",
            "mesos.presence:ask_presence",
            "mesos.relabel:relabel",
            "mesos.stream:__init__",
            "mesos.stream:open",
        ),
        MASTER,
    ),
    **dict.fromkeys(
        (
            "adoption.agents:ask_agent",
            "doctor.survey:_agent",
            "engine.agent_inspector:inspect",
            "images.agents:ask_agents",
            "mesos.agents:_agent",
        ),
        AGENT,
    ),
}

CLIENT = re.compile(
    r"requests\.(Session|session|get|post|put|patch|delete|head|request)|(httpx|aiohttp)\..*"
    r"|(.*\.)?(HTTPS?Connection(Pool)?|OpenerDirector|build_opener|urlopen|PoolManager)"
)
CREDENTIAL_HEADER = re.compile(
    r"(proxy-)?authorization(: \w*\s?)?|cookie|[\w-]*-(token|auth|api-?key)", re.IGNORECASE
)


def has_own_client(function: Function) -> bool:
    names = (ast.unparse(call.func) for call in function.calls)
    return any(
        CLIENT.fullmatch(function.imported.get(name, name).replace(":", ".")) for name in names
    )


def writes_a_credential(function: Function) -> bool:
    """A header that is only read, with `get`, belongs to a request that has arrived."""
    read = {
        id(call.args[0]) for call in function.calls if function.called(call) == "get" and call.args
    }
    texts = (n.value for n in function.nodes if isinstance(n, ast.Constant) and id(n) not in read)
    return any(
        isinstance(text, str)
        and CREDENTIAL_HEADER.fullmatch(text)
        and (text[0].isupper() or text.startswith(("authorization", "x-")))
        for text in texts
    )


def chooses_an_origin(function: Function) -> bool:
    for call in function.calls:
        name = ast.unparse(call.func)
        is_of_cli = function.imported.get(name, "").endswith("connection:open_session") or (
            name == "open_session" and function.name.startswith("holdfast_cli.")
        )
        if is_of_cli or re.search(r"\bLogin$|access\.(session|login)$|auth\.at$", name):
            return True
    return False


@pytest.mark.parametrize(
    ("finds", "table"),
    [(has_own_client, OWN_CLIENTS), (writes_a_credential, HEADERS), (chooses_an_origin, LOGINS)],
)
def test_each_function_that_can_send_a_credential_is_known(finds, table):
    found = where(finds)
    assert not found - table.keys(), "use `open_session` with a `Login`, and add a row"
    assert not table.keys() - found, "these rows are obsolete"


def test_nothing_but_a_login_authenticates_a_request():
    """ZooKeeper's clients have an `auth` of their own."""
    given = set()
    for name, function in functions().items():
        for call in function.calls:
            if function.called(call) not in ("new_client", "ZooKeeperStore"):
                given |= {(name, ast.unparse(k.value)) for k in call.keywords if k.arg == "auth"}
        for node in (each for each in function.nodes if isinstance(each, ast.Assign)):
            if any(getattr(target, "attr", "") == "auth" for target in node.targets):
                given.add((name, ast.unparse(node.value)))
    assert {each for each in given if not re.fullmatch(r"login|.*\.login\(url\)", each[1])} == set()


@pytest.mark.parametrize(
    ("url", "gets_it"),
    [
        ("https://a.example/b", True),
        ("https://A.example:443", True),
        ("http://a.example", False),
        ("https://a.example:8443", False),
        ("https://b.a.example", False),
        ("https://a.example@other.invalid", False),
        ("https://other.invalid\\@a.example", False),
    ],
)
def test_a_login_is_for_one_origin(url, gets_it):
    """Nothing is sent."""
    with open_session(login=Login("https://a.example", {"X-Key": "secret"})) as session:
        assert ("X-Key" in session.prepare_request(requests.Request("GET", url)).headers) == gets_it


def test_what_is_no_http_url_has_no_origin():
    assert {origin_of(each) for each in ("", "zk://a", "http://", "http://[", "http://a:b")} == {
        None
    }


def test_a_session_follows_no_redirect():
    with answering() as first, answering() as other, open_session() as session:
        first.status, first.headers = 307, {"Location": other.url}
        assert session.post(first.url, json={"token": "secret"}).status_code == 307
        assert not other.asked


def test_the_login_for_mesos_reaches_only_the_master_and_its_leader():
    with answering() as master, answering() as leader:
        master.status, master.headers = 307, {"Location": leader.url.removeprefix("http:")}
        leader.body = b'{"get_version": {}}'
        with Access("db", "secret").session(master.url) as session:
            ask_operator(session, master.url, "GET_VERSION")
            session.get(leader.url)
    assert ["Authorization" in each.headers for each in leader.asked] == [True, False]


def test_a_master_cannot_redirect_from_https_to_http():
    assert leader_at("https://a:5050", "//b:5050/api/v1") == "https://b:5050"
    assert leader_at("https://a:5050", "http://b:5050/api/v1") is None
