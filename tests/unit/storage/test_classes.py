"""The operator's file of storage classes: reading it, who may use a class, and `storage add`."""

import base64

import pytest
from click.testing import CliRunner

from holdfast.agent.ceph.files import keys_in
from holdfast.service.load import load
from holdfast.service.problems import ServiceError
from holdfast.storage.catalog import Catalog, NotUsable
from holdfast.storage.classes import BadClasses, StorageClass, read_classes
from holdfast_cli.main import main

FAST = """\
storage:  # of the second floor
    fast:
        engine: ceph-rbd
        conf: ceph.conf
        user: client.volumes
        pool: rbd
        services: [db, /shop/test]
        clone-from: [db]
"""
KEY = base64.b64encode(bytes(28)).decode()


@pytest.fixture
def file(tmp_path):
    (tmp_path / "ceph.conf").write_text("[global]\nmon_host = 127.0.0.1:1\n")
    (tmp_path / "storage.yml").write_text(FAST)
    return tmp_path / "storage.yml"


def test_a_class_is_read_with_paths_relative_to_its_file(file):
    services = frozenset({"db", "shop/test"}), frozenset({"db"})
    fast = StorageClass("fast", file.with_name("ceph.conf"), None, "volumes", "rbd", *services)
    assert read_classes(file) == ({"fast": fast}, ())


def test_a_name_that_no_service_can_have_is_a_warning_and_permits_nothing(file):
    file.write_text(FAST.replace("/shop/test", "shop__test"))
    catalog = Catalog(file, many=True)
    assert "write shop/test" in catalog.warnings[0].message
    with pytest.raises(NotUsable):
        catalog.usable("fast", "shop/test")


def test_a_conf_that_is_missing_is_only_a_warning(file):
    file.with_name("ceph.conf").unlink()
    classes, (warning,) = read_classes(file)
    assert list(classes) == ["fast"]
    assert (warning.line, warning.path) == (4, "storage.fast.conf")


@pytest.mark.parametrize(
    ("right", "wrong", "said"),
    [
        ("ceph-rbd", "rbd", ":3: storage.fast.engine: expected ceph-rbd"),
        ("pool: rbd", "pol: rbd", "did you mean 'pool'?"),
        ("pool: rbd", "pool: a,b", ":6: storage.fast.pool: expected letters"),
        ("fast:", "../fast:", "expected a name of at most 63"),
        ("[db]", "db", ":8: storage.fast.clone-from: expected a list"),
    ],
)
def test_an_error_names_its_line(file, right, wrong, said):
    file.write_text(FAST.replace(right, wrong))
    with pytest.raises(BadClasses) as raised:
        read_classes(file)
    assert said in str(raised.value)


def test_one_of_many_services_needs_permission_to_use_and_to_clone(file):
    many, single = Catalog(file, many=True), Catalog(file, many=False)
    assert many.usable("fast", "/shop/test", "db") == single.usable("fast", "other", "other")
    assert (many.allowed(), single.allowed()) == ({"fast": {"db", "shop/test"}}, {"fast": None})
    with pytest.raises(NotUsable, match="Add it to `services`"):
        many.usable("fast", "other")
    for catalog in (many, single):
        with pytest.raises(NotUsable, match="Add it to `clone-from`"):
            catalog.usable("fast", "db", "/shop/test")
    with pytest.raises(NotUsable, match="--storage FILE"):
        Catalog(None, many=False).usable("fast", "db")


def test_changes_are_picked_up_and_a_broken_file_changes_nothing(file):
    file.write_text("storage:\n")
    catalog = Catalog(file, many=False)
    with pytest.raises(NotUsable, match="the scheduler has none"):
        catalog.usable("fast", "db")
    file.write_text(FAST)
    fast = catalog.usable("fast", "db")
    file.write_text("storage: [")
    assert catalog.usable("fast", "db") == fast
    with pytest.raises(NotUsable, match="At the moment the file of --storage cannot be used"):
        catalog.usable("slow", "db")


def test_a_definition_with_an_unknown_class_is_refused(file):
    volume = "{path: data, type: REPLICATED, size: 512, storage: fats}"
    task = "{goal: RUNNING, cmd: sleep 1, cpus: 1, memory: 32}"
    svc_yml = file.with_name("svc.yml")
    svc_yml.write_text(
        f"name: db\npods:\n  a: {{count: 1, volume: {volume}, tasks: {{t: {task}}}}}"
    )
    with pytest.raises(ServiceError, match=r"no storage class fats \(did you mean 'fast'\?\)"):
        Catalog(file, many=False).check(load(svc_yml, {}))


def add(file, name, *more, key=f"[client.admin]\nkey = {KEY}\n[client.holdfast]\n\tkey = {KEY}\n"):
    file.with_name("keys").write_text(key)
    files = f"--conf={file.with_name('ceph.conf')}", f"--keyring={file.with_name('keys')}"
    words = "--url=http://127.0.0.1:1", "storage", "add", name, f"--file={file}", *files, *more
    return CliRunner().invoke(main, words)


def test_add_keeps_the_file_and_copies_only_its_own_key(file):
    before, _ = read_classes(file)
    assert add(file, "slow", "--service=*").exit_code == 0
    after, warnings = read_classes(file)
    assert (after["fast"], after["slow"].services, warnings) == (before["fast"], {"*"}, ())
    assert "# of the second floor" in file.read_text()
    assert after["slow"].keyring.read_text() == f"[client.holdfast]\nkey = {KEY}\n"
    assert after["slow"].keyring.stat().st_mode & 0o077 == 0
    assert "--renew" in add(file, "slow").output
    assert add(file, "slow", "--renew").exit_code == 0
    assert read_classes(file)[0] == after


def test_a_renewal_says_what_another_key_or_user_needs(file):
    other = base64.b64encode(bytes(range(28))).decode()
    add(file, "slow")
    assert "restart" not in add(file, "slow", "--renew").output
    said = add(file, "slow", "--renew", "--user=next", key=f"[client.next]\nkey = {other}\n").output
    assert "--user next" in said
    assert "write `user: next`" in said
    keys = keys_in(file.with_name("slow.keyring").read_text())
    assert keys == {"holdfast": KEY, "next": other}
    said = add(file, "slow", "--renew", key=f"[client.holdfast]\nkey = {other}\n").output
    assert "The key differs" in said


def test_add_changes_nothing_that_it_cannot_do_right(file):
    assert "uses other files" in add(file, "fast", "--renew").output
    refused = add(file, "slow", key=f"[client.admin]\nkey = {KEY}\n")
    assert "has no key of client.holdfast, only of client.admin" in refused.output
    file.write_text('{"storage": {}}')
    assert "Add this yourself" in add(file, "slow").output
    assert not list(file.parent.glob("slow*"))


def test_a_renewal_takes_the_names_of_systemd_for_its_own_files(file):
    add(file, "slow")
    file.write_text(file.read_text().replace('"slow.', '"holdfast_slow.'))
    file.with_name("ceph.conf").write_text("[global]\nmon_host = 127.0.0.1:2\n")
    done = add(file, "slow", "--renew")
    assert f"Copy {file.with_name('slow.conf')} and" in done.output
    assert "Restart the scheduler" in done.output
    assert "127.0.0.1:2" in file.with_name("slow.conf").read_text()
    file.with_name("holdfast_slow.conf").touch()
    assert "uses other files" in add(file, "slow", "--renew").output


def test_a_renewal_keeps_the_class_and_warns_of_values_that_differ(file):
    key = f"[client.holdfast]\nkey = {KEY}\n[client.next]\nkey = {KEY}\n"
    add(file, "slow", "--user=next", "--pool=ssd", "--service=db", key=key)
    before = file.read_text()
    said = add(file, "slow", "--renew", "--service=/db", key=key).output
    assert said.endswith("--user next --pool ssd\n")
    done = add(file, "slow", "--renew", "--pool=hdd", "--service=*", key=key)
    assert (done.exit_code, file.read_text()) == (0, before)
    assert "write `pool: hdd` below `slow:`" in done.output
    assert 'write `services: ["*"]` below `slow:`' in done.output
