"""What of a configuration is shown."""

import time

import pytest

from holdfast.service import redact
from holdfast.service.redact import (
    NOT_SHOWN,
    has_login,
    looks_secret,
    redacted,
    without_login,
    without_logins,
    without_url_logins,
)
from holdfast.service.shown_definition import shown_definition


@pytest.mark.parametrize(
    "name",
    ["DB_PASSWORD", "passwd", "TLS_PASSPHRASE", "CLIENT_SECRET", "AUTH_TOKEN", "AWS_ACCESS_KEY",
     "apiKey", "private-credential", "MYSQL_PWD", "RABBITMQ_DEFAULT_PASS", "REDISCLI_AUTH",
     "RABBITMQ_ERLANG_COOKIE", "MEILI_MASTER_KEY", "api-key"],
)  # fmt: skip
def test_a_secret_is_known_by_its_name(name: str) -> None:
    assert looks_secret(name)


@pytest.mark.parametrize(
    "name",
    ["PORT", "KEYSPACE", "PATH", "MONKEY", "NODE_COUNT", "PWD", "OLDPWD", "BYPASS", "CLIENT_AUTH"],
)
def test_other_variables_are_shown(name: str) -> None:
    assert not looks_secret(name)


def test_only_values_are_left_out_and_the_rest_stays() -> None:
    document = {"pods": [{"tasks": [{"env": {"PASSWORD": "x", "A": "1"}, "secret": "path"}]}]}
    assert redacted(document) == {
        "pods": [{"tasks": [{"env": {"PASSWORD": NOT_SHOWN, "A": "1"}, "secret": "path"}]}]
    }
    assert document["pods"][0]["tasks"][0]["env"] == {"PASSWORD": "x", "A": "1"}


def test_logins_in_urls_are_not_shown() -> None:
    document = {"uris": ["https://ann:x@files/a.tgz"], "env": {"DB": "pg://ann:x@db/a", "N": "a@b"}}
    assert redacted(document) == {
        "uris": [f"https://{NOT_SHOWN}@files/a.tgz"],
        "env": {"DB": f"pg://{NOT_SHOWN}@db/a", "N": "a@b"},
    }


def test_an_address_keeps_its_login_from_what_is_rendered() -> None:
    given = {"FRAMEWORK_ZOOKEEPER": "db:a@b:c@zk1:2181,zk2:2181", "A": "1"}
    left, login = without_login(given)
    assert left == {"FRAMEWORK_ZOOKEEPER": "zk1:2181,zk2:2181", "A": "1"}
    assert login == "db:a@b:c"
    assert without_login(left) == (left, None)


@pytest.mark.parametrize(
    "text",
    [
        "cannot fetch http://h/x.tgz?user=a&password=MARK: refused",
        "Max retries exceeded with url: /x?access_token=MARK&a=1 (Caused by it)",
        "Failed to fetch 'https://b/x?X-Amz-Credential=MARK&X-Amz-Signature=MARK'",
        "https://b/x?sv=1&sig=MARK&X-Goog-Signature=MARK&Signature=MARK&key=MARK&api-key=MARK",
        "Server=db;Pwd=MARK;AccountKey=MARK;Port=1",
        "psql 'host=db password=MARK' --password MARK -Ddb.password=\"MARK\" PGPASSWORD='MARK'",
        '{"user": "a", "password": "MARK"}',
        "uris: [http://h/x?token=MARK]",
        "pg://MARK@db/a",
    ],
)
@pytest.mark.parametrize("secret", ["s3cr3t", "a%2Fb+c==", "p@ss"])
def test_credentials_in_a_longer_text_are_hidden(text, secret):
    shown = text.replace("MARK", NOT_SHOWN)
    assert without_logins(text.replace("MARK", secret)) == shown
    assert without_logins(shown) == shown


@pytest.mark.parametrize(
    "text",
    [
        "http://h/x?user=a&design=b&bypass=1",
        'run --password-file=/etc/p key=a password=$PASSWORD token="${T}" secret=$(cat f)',
        "http://h/x?password={{ADMIN_PASSWORD}}&a=1",
        "secret key: the token is missing",
    ],
)
def test_texts_without_credentials_stay(text):
    assert without_logins(text) == text


def test_rendered_secrets_are_hidden_in_urls_and_commands_but_names_stay(monkeypatch):
    monkeypatch.setattr(redact, "rendered", redact.SecretVariables())
    redact.rendered.add({"ADMIN_PASSWORD": "cassandra", "TOKEN": "ab&c de", "USER": "nobody"})
    document = {
        "name": "cassandra",
        "uris": ["http://h/cassandra/x?password=ab&c de&u=nobody", "http://h/ab&c%20de"],
        "cmd": "run -p cassandra",
    }
    assert redacted(document) == {
        "name": "cassandra",
        "uris": [
            f"http://h/{NOT_SHOWN}/x?password={NOT_SHOWN}&u=nobody",
            f"http://h/{NOT_SHOWN}",
        ],
        "cmd": f"run -p {NOT_SHOWN}",
    }


def test_a_variable_that_is_rendered_as_a_password_is_hidden_whatever_its_name():
    text = "uris: ['http://h/{{FILE}}?password={{P}}']\n"
    shown = shown_definition(text, {"P": "s3cr3t", "FILE": "a"})
    assert (shown.yaml, shown.environment) == (text, {"P": NOT_SHOWN, "FILE": "a"})


def test_a_query_is_no_login_for_which_a_definition_is_refused():
    assert has_login("http://a:b@h/")
    assert not has_login("http://h/?token=a")


@pytest.mark.parametrize("part", ["a", "token", "token=", 'token="\\', "://", "-token ", "sig={{"])
def test_hiding_takes_linear_time(part):
    started = time.process_time()
    without_logins(part * (200_000 // len(part)))
    assert time.process_time() - started < 2


def test_all_of_a_password_with_an_at_sign_is_hidden():
    assert without_url_logins("http://a:b@c@h/x@y") == f"http://{NOT_SHOWN}@h/x@y"
