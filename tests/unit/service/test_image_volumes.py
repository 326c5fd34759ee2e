"""Which `VOLUME`s of an image lose their files."""

import pytest

from holdfast.images.contents import config_of
from holdfast.service.hosted import Hosted
from holdfast.service.image_pins import with_pins, without_pins
from holdfast.service.image_volumes import uncovered, volume_warnings
from holdfast.service.model import ImageConfig, ImagePin
from holdfast.service.problems import ServiceError
from holdfast.service.update_warnings import update_warnings


def service(keys, *volumes):
    spec = Hosted("db", f"name: db\npods:\n  db: {{image: db, {keys}}}", {}, {}).read()
    return with_pins(spec, {"db": ImagePin("sha256:4f", config=ImageConfig(volumes=volumes))})


def at(path):
    return f"volume: {{path: {path}, size: 1}}"


@pytest.mark.parametrize(
    ("keys", "is_lost"),
    [
        ("", True),
        (at("data"), True),
        (at("/var/db"), False),
        (at("/var"), False),
        (at("/var/d"), True),
        (at("/var/db/data"), True),
        (at("/var") + ", mounts: {/var/db: in-the-sandbox}", True),
        ("mounts: {/var/db: {from: fetched, mode: RO}}", False),
        ("host-volumes: {a: {host-path: /srv, container-path: /var/db}}", False),
        ("host-volumes: {a: {host-path: /srv, container-path: var/db}}", True),
        ("external-volumes: {a: {type: DOCKER, driver-name: d, container-path: /var/db}}", False),
        ("volume: {path: /var/db, size: 1GB, type: REPLICATED, storage: fast}", False),
        ("scratch: [/var/db/]", False),
        ("scratch: [/var]", True),
    ],
)
def test_a_volume_must_be_at_or_above_the_path(keys, is_lost):
    assert uncovered(service(keys, "/var/db/").pods[0]) == ["/var/db"] * is_lost


@pytest.mark.parametrize(
    ("keys", "before", "after", "message"),
    [
        (at("/db/data"), "/db/data", "/db", "/db/data is only a part of it. That data is LOST"),
        (at("/db"), "/db/data", "/db", "may start EMPTY"),
        (at("/db"), "/db", "/db", ""),
        (at("/other"), "/db", "/db", ""),
        (at("data") + ", cmd: run", "/db/data", "/db", ""),
    ],
)
def test_an_update_that_moves_a_volume_needs_consent(keys, before, after, message):
    warnings = update_warnings(service(keys, before), service(keys, after), deployed=True)
    assert [message in each.message for each in warnings] == [True] * bool(message)


def test_an_unknown_config_is_not_taken_for_one_without_volumes():
    assert not list(volume_warnings(service(at("/db"))))
    (warning,) = volume_warnings(without_pins(service(at("/db"))))
    assert "does not know where" in warning.message


def test_scratch_is_an_absolute_path():
    with pytest.raises(ServiceError, match=r":3: pods.db.scratch\[0\]: expected an absolute path"):
        service("scratch: [cache]")


def test_removing_the_cmd_that_names_the_volume_needs_consent():
    old, new = service(at("data") + ", cmd: run", "/db"), service(at("data"), "/db")
    (warning,) = update_warnings(old, new, deployed=True)
    assert "That data is LOST" in warning.message


def postgres(env, *own):
    told = {"Volumes": {"/pg/": {}}, "Env": ["LOGS=/var/log", "PGDATA=/pg/18", *own]}
    pin = ImagePin("sha256:4f", config=config_of({"config": told}))
    return with_pins(service(f"{at('/srv')}, env: {{{env}}}"), {"db": pin})


@pytest.mark.parametrize(
    ("env", "own", "is_lost"),
    [
        ("PGDATA: /srv/pg", (), False),
        ("PGDATA: /mnt/mesos/sandbox/srv", (), False),
        ("PGDATA: /srv/../tmp", (), True),
        ("PGDATA: srv", (), True),
        ("LOGS: /srv", (), True),
        ("PGDATA: /srv", ("WAL=/pg/wal",), True),
    ],
)
def test_data_that_the_images_variables_move_to_a_volume_is_not_called_lost(env, own, is_lost):
    (warning,) = volume_warnings(postgres(env, *own))
    assert "/pg (VOLUME" in warning.message
    assert ("LOST" in warning.message) == is_lost


def test_removing_the_variable_that_names_the_volume_needs_consent():
    (warning,) = update_warnings(postgres("PGDATA: /srv"), postgres(""), deployed=True)
    assert "That data is LOST" in warning.message
