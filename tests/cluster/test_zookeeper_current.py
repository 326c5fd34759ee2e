"""Since 3.8.4 and 3.9.2, ZooKeeper answers `exists` only to those who may read the node."""

import pytest
from kazoo.exceptions import NoAuthError
from kazoo.security import make_acl, make_digest_acl

from holdfast.state.ownership import AccessDenied
from holdfast.state.zookeeper import service_root
from holdfast.zookeeper.client import new_client
from tests.cluster.test_store import Schedulers, ZooKeeperServer

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    running = ZooKeeperServer(tmp_path_factory.mktemp("zookeeper"), release=True)
    running.start()
    yield running
    running.kill()


@pytest.fixture
def schedulers(server):
    opened = Schedulers(server.hosts)
    yield opened
    opened.close()


@pytest.fixture
def stranger(server):
    client = new_client(server.hosts)
    client.start()
    yield client
    client.stop()
    client.close()


@pytest.mark.parametrize(
    ("first", "second", "auth"),
    [
        ("/", "/", "second:b"),
        ("/same/path", "/same/path", "second:b"),
        ("/teams/one", "/teams/two/deeper", "second:b"),
        ("/outer", "/outer/holdfast/inner", "second:b"),
        ("/open", "/open", None),
        ("/mixed/one", "/mixed/two", None),
    ],
)
def test_services_of_different_users_share_folders(schedulers, stranger, first, second, auth):
    owner = schedulers.leader("first", path=first, auth="first:a")
    owner.commit([("framework", {"id": "f-1"})])
    with pytest.raises(NoAuthError):  # otherwise this server proves nothing
        stranger.exists(service_root("first", first))

    other = schedulers.leader("second", path=second, auth=auth)
    other.commit([("framework", {"id": "f-2"})])
    other.close()
    again = schedulers.leader("second", path=second, auth=auth)
    assert again.load() == {"framework": {"id": "f-2"}}
    again.wipe()

    assert stranger.exists(service_root("second", second)) is None
    assert owner.load() == {"framework": {"id": "f-1"}}


def test_a_folder_of_an_earlier_release_can_be_used(schedulers, stranger):
    everybody = make_acl("world", "anyone", create=True, delete=True)
    acl = [make_digest_acl("first", "a", all=True), everybody]
    stranger.create("/earlier", acl=acl)
    stranger.create("/earlier/holdfast", acl=acl)
    assert schedulers.leader("second", path="/earlier", auth="second:b").load() == {}


def test_a_path_below_a_node_that_is_closed_to_the_user_can_be_used(schedulers, stranger):
    stranger.create("/closed/ours", makepath=True)
    stranger.set_acls("/closed", [make_digest_acl("admin", "a", all=True)])
    assert schedulers.leader("db", path="/closed/ours", auth="db:b").load() == {}


@pytest.mark.parametrize("auth", ["other:b", None])
def test_the_records_of_another_user_stay_closed(schedulers, auth):
    owner = schedulers.leader("db", path="/owned", auth="db:a")
    owner.commit([("framework", {"id": "f-1"})])
    owner.close()
    with pytest.raises(AccessDenied, match="belong to another user"):
        schedulers.leader("db", path="/owned", auth=auth)
