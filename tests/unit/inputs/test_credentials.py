"""Files of credentials, passwords, keys and secrets."""

import os

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    PrivateFormat,
    PublicFormat,
)
from structlog.testing import capture_logs

from holdfast.api.auth.credentials_file import BadCredentials, CredentialsFile
from holdfast.api.server.server import AddressError, _check_tls
from holdfast.backup.repositories import read_repositories
from holdfast.inputs.passwords import read_password
from holdfast.inputs.pem import check_pem
from holdfast.inputs.problems import InputError
from holdfast.notify.routes import read_routes
from holdfast.secrets.settings import SecretSettings
from holdfast.secrets.store import SecretStore
from holdfast.state.memory import MemoryStore
from holdfast.zookeeper.settings import ZkSettings, ZkSettingsError
from holdfast_cli.client.connection import Access
from holdfast_cli.main import main
from holdfast_cli.options import connection_of
from tests.unit.inputs.kinds import DIGEST, KINDS
from tests.web_server import answering

FILE = KINDS["credentials"]


@pytest.mark.parametrize(
    "date",
    ["'2027-01-31'", "2027-01-31 00:00", '"2027-01-31T01:00:00+01:00"', "2027-1-30 19:00:00 -5"],
)
def test_dates(date, tmp_path):
    assert FILE.read(tmp_path, FILE.text.replace("2027-01-31", date)) == FILE.result


@pytest.mark.parametrize("date", ["2027-02-30", "01/02/2027", "1801353600", "[a]", "''", "never"])
def test_an_impossible_or_ambiguous_date_is_refused(date, tmp_path):
    with pytest.raises(BadCredentials, match=r"file:5: tokens.007.expires: .*such as 2027-01-31"):
        FILE.read(tmp_path, FILE.text.replace("2027-01-31", date))


def test_merge_keys_and_capital_digests(tmp_path):
    text = (
        f"tokens:\n  a: &a {{sha256: {DIGEST}, role: operator, expires: 2027-01-31}}\n"
        f"  b: {{sha256: {'B' * 64}, <<: *a}}\n"
    )
    assert FILE.read(tmp_path, text) == [("a", 1801353600), ("b", 1801353600)]


@pytest.mark.parametrize(
    "text", ["hunter2", "users: hunter2", "users: {a: hunter2}", "users: {a: {password:hunter2}}"]
)
def test_a_misplaced_secret_is_not_repeated(text, tmp_path):
    with pytest.raises(BadCredentials, match="file:1: ") as caught:
        FILE.read(tmp_path, text)
    assert "hunter2" not in str(caught.value)


def test_former_credentials_outlive_every_edit(tmp_path):
    path = tmp_path / "file"
    path.write_text(FILE.text)
    file = CredentialsFile(path)
    former = file.current()
    for broken in (b"", b"\xff", b"[" * 9999, b'dcos: {keys: "\\0"}', b"? [a]\n: 1", None):
        path.unlink()
        os.mkfifo(path) if broken is None else path.write_bytes(broken)
        assert (file.current(), file.is_valid) == (former, False)
    path.unlink()
    path.write_text("dcos: {keys: later.pem, users: {007: operator}}")
    assert file.current() is former
    key = rsa.generate_private_key(65537, 2048).public_key()
    pem = key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()
    (tmp_path / "later.pem").write_text(pem, "utf-16", newline="\r\n")
    assert (file.current().accounts.roles, file.is_valid) == ({"007": "operator"}, True)


@pytest.mark.parametrize(
    ("encoding", "value"), [("utf-8", "a:b"), ("utf-16", "a:b"), ("utf-8-sig", "\ufeffa:b")]
)
def test_a_password_keeps_its_byte_order_mark_with_a_warning(encoding, value, tmp_path):
    (tmp_path / "auth").write_bytes("a:b\r\n".encode(encoding))
    with capture_logs() as logged:
        assert read_password(tmp_path / "auth") == value
    assert ("auth:1: begins with a byte order mark" in str(logged)) == (value != "a:b")


def test_a_state_key_opens_its_authority_however_it_is_saved_again(tmp_path):
    file, store, roots = tmp_path / "key", MemoryStore(), set()
    for encoding in ("utf-8-sig", "utf-8", "utf-16", "utf-8-sig"):
        file.write_bytes(f"{'a' * 64}\r\n".encode(encoding))
        options = SecretSettings(None, False, file, None, None)
        roots.add(options.delivery("db", store.load(), store, {}).roots())
    assert ["BEGIN CERTIFICATE" in each for each in roots] == [True]


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (b"hunter2\r\n", "carriage return"),
        (b"\xef\xbb\xbfhunter2", "byte order mark"),
        ("hunter2".encode("utf-16"), "is UTF-16"),
        (b"hunter2\n\n", "empty line"),
        (b"\n", "is empty"),
        (b"hunter2\n", None),
        (b"one\r\ntwo\r\n", None),
        (b"\x80\x01\r", None),
    ],
)
def test_a_secret_is_unchanged_and_doubted_once(content, cause, tmp_path):
    (tmp_path / "pw").write_bytes(content)
    store = SecretStore(tmp_path, {})
    with capture_logs() as logged:
        assert store.read("pw") == store.read("pw") == content
    assert [cause in each["event"] for each in logged] == [True] * bool(cause)
    assert "hunter2" not in str(logged)


@pytest.mark.parametrize(
    ("content", "words"),
    [
        ("-----BEGIN".encode("utf-16"), "is UTF-16, .* save the file as UTF-8"),
        (b"\x30\x82\x01\x0a", "openssl x509 -inform DER"),
        (b"\n-----END CERTIFICATE----------BEGIN", ":2: two blocks share this line"),
    ],
)
def test_what_openssl_cannot_read_is_explained(content, words, tmp_path):
    (tmp_path / "ca").write_bytes(content)
    with pytest.raises(InputError, match=words):
        check_pem(tmp_path / "ca")


@pytest.mark.parametrize(("value", "cause"), [("/${KEY}", "not expanded"), ("!env /KEY", "a tag")])
def test_what_other_programs_would_fill_in_gets_a_warning(value, cause, tmp_path):
    file = tmp_path / "file"
    file.write_text(f"routes:\n a:\n  opsgenie: {value}\n  opsgenie-url: http://127.0.0.1/")
    assert [cause in each for each in read_routes(file).warnings()] == [True]
    KINDS["repositories"].read(tmp_path, KINDS["repositories"].text.replace("/é", value))
    assert [cause in each.message for each in read_repositories(file).warnings] == [True]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_the_file_of_a_token(encoding, tmp_path):
    (tmp_path / "token").write_bytes("abc\r\n".encode(encoding))
    access = Access(token_file=str(tmp_path / "token"))
    assert access.credentials() == {"Authorization": "Bearer abc"}


def test_a_token_from_a_pipe_lasts():
    reading, writing = os.pipe()
    os.write(writing, b"abc\n")
    os.close(writing)
    with answering() as server, open(reading):
        words = ["--url", server.url, "--token-file", f"/dev/fd/{reading}"]
        api = connection_of(main.make_context("holdfast", words))
        server.body, server.headers = b"{}", {"Content-Type": "application/json"}
        for _ in range(2):
            api.get("pod")
    assert [each.headers["Authorization"] for each in server.asked] == ["Bearer abc"] * 2


@pytest.mark.parametrize("form", [PrivateFormat.PKCS8, PrivateFormat.TraditionalOpenSSL])
def test_nobody_is_asked_for_the_passphrase_of_a_key(tmp_path, form):
    key, made = tmp_path / "key", ec.generate_private_key(ec.SECP256R1())
    key.write_bytes(made.private_bytes(Encoding.PEM, form, BestAvailableEncryption(b"a")))
    words = r"key:\d: the key has a passphrase; remove it"
    with pytest.raises(ZkSettingsError, match=words):
        ZkSettings(None, key, key, key).tls()
    with pytest.raises(AddressError, match=words):
        _check_tls(key, key)
