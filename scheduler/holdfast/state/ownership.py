"""Sets the ACLs of our nodes in ZooKeeper: only the scheduler's own user has access."""

from collections.abc import Iterator
from contextlib import contextmanager

from kazoo.exceptions import NoAuthError, NoNodeError
from kazoo.security import OPEN_ACL_UNSAFE, make_acl

from holdfast.state.store import StoreError
from holdfast.zookeeper.client import FailFastClient


class AccessDenied(StoreError):
    """ZooKeeper does not allow this scheduler's user to access the records."""


def protect(client: FailFastClient, root: str) -> None:
    """Make the client's user the only owner of `root` and all nodes below it.

    Also for nodes written before there was a user. The root comes last, so an interrupted run is
    repeated. In the folder of all services each user can create its own. Raises kazoo's exceptions.
    """
    acl = client.default_acl
    if not acl:
        return
    everybody = make_acl("world", "anyone", create=True, delete=True)
    client.make_path(root.rpartition("/")[0], [*acl, everybody])
    try:
        found, _ = client.get_acls(root)
    except NoNodeError:
        return
    if found == OPEN_ACL_UNSAFE:
        _give(client, root, acl)


def _give(client: FailFastClient, path: str, acl: list[object]) -> None:
    """Change the owner of a node. It may vanish meanwhile, as the node of a candidate does."""
    try:
        for name in client.get_children(path):
            _give(client, f"{path}/{name}", acl)
        client.set_acls(path, acl)
    except NoNodeError:
        return


@contextmanager
def explained(root: str, user: str | None) -> Iterator[None]:
    """Convert ZooKeeper's refusals to AccessDenied with an explanation."""
    try:
        yield
    except NoAuthError as error:
        who = f"the ZooKeeper user {user!r} with this password" if user else "no ZooKeeper user"
        raise AccessDenied(
            f"ZooKeeper denies access to {root}: this scheduler uses {who}, but the records "
            "belong to another user. Nothing was written; tasks keep running. Set "
            "--zookeeper-auth-file to the user that wrote them."
        ) from error
