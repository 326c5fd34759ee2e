"""Images run from Marathon apps: they serve, stop cleanly, and restart without the registry."""

import pymysql
import pytest
from redis import Redis

from holdfast_playground.cluster import ClusterSpec
from tests.collecting import files
from tests.images import mariadb, redis, without_shell
from tests.images.apps import marathon_app, needs_images, running_site

pytestmark = [needs_images, pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with running_site(tmp_path_factory.mktemp("apps"), ClusterSpec(agents=1)) as started:
        yield started


def restart(service):
    with service.site.without_registry():
        service.watch("pod", "restart", service.instance)


def owner_of(service, path):
    """Return the owner of a file on the volume, as the agent sees it."""
    (file,) = files(f"volumes/roles/*/{service.volume()['id']}/{path}", service.agent().work_dir)
    return file.stat().st_uid


def test_mariadb(site):
    def ask(statement):
        host, port = service.address()
        login = {"user": "clerk", "password": "secret", "database": "shop"}
        with pymysql.connect(host=host, port=port, **login, autocommit=True) as client:
            cursor = client.cursor()
            cursor.execute(statement)
            return cursor.fetchall()

    mariadb().push(site.registry, "mariadb")
    env = {"MYSQL_USER": "clerk", "MYSQL_PASSWORD": "secret", "MYSQL_DATABASE": "shop"}
    env["MYSQL_ROOT_PASSWORD"] = "another"
    args = ["--max-connections=42"]
    service = site.add(marathon_app("shop", "mariadb", "/var/lib/mysql", 3306, env=env, args=args))
    ask("CREATE TABLE orders AS SELECT 7 AS number")

    restart(service)
    assert "mariadbd: Shutdown complete" in service.log("--previous")
    assert ask("SELECT number, @@max_connections FROM orders") == ((7, 42),)
    assert owner_of(service, "shop/orders.ibd") == 999


@pytest.mark.parametrize(("build", "user"), [(redis, 999), (without_shell, 65532)])
def test_redis(site, build, user):
    """Redis saves this key only at a clean stop, and into its working directory."""
    name = build.__name__.replace("_", "-")
    image = f"team/{name}:7"
    build().push(site.registry, image)
    service = site.add(marathon_app(name, image, "/data", 6379))
    with Redis(*service.address()) as client:
        client.set("order", "7")

    restart(service)
    assert "Redis is now ready to exit" in service.log("--previous")
    with Redis(*service.address()) as client:
        assert client.get("order") == b"7"
    assert owner_of(service, "dump.rdb") == user
