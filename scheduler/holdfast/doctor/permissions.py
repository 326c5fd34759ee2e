"""Tries the ACLs of Mesos and ZooKeeper with requests that cannot succeed, so nothing is made."""

import uuid
from pathlib import PurePosixPath

from kazoo.exceptions import KazooException, NoAuthError, NoNodeError, RolledBackError
from kazoo.handlers.threading import KazooTimeoutError

from holdfast.doctor.report import Finding, Result
from holdfast.mesos import operations
from holdfast.mesos.messages import Json, OperationStatus
from holdfast.mesos.versions import OPERATION_FEEDBACK
from holdfast.zookeeper.client import ZkTls, connect_problem, new_client
from holdfast.zookeeper.settings import OPEN_RECORDS

ACLS = ("reserve_resources", "unreserve_resources", "create_volumes", "resize_volumes")
"""Mesos judges `destroy_volumes` only for a volume that exists, so that ACL cannot be tried."""
_MORE_THAN_ANY_DISK_MB = 1e12


def trial_operations(role: str, principal: str) -> list[Json]:
    """Return an operation for each of ACLS, with that id, on a disk that no agent has.

    The master authorizes an operation before it looks into the offer (`Master::_accept`).
    """
    free = operations.disk(_MORE_THAN_ANY_DISK_MB)
    disk = operations.reserved(free, role=role, principal=principal, labels={})
    volume = operations.volume(
        disk, persistence_id=uuid.uuid4().hex, container_path="data", principal=principal
    )
    trials = (
        operations.reserve([disk]),
        operations.unreserve([disk]),
        operations.create([volume]),
        operations.shrink_volume(volume, 1),
    )
    return [trial | {"id": {"value": acl}} for acl, trial in zip(ACLS, trials, strict=True)]


def of_trial(status: OperationStatus | None) -> Finding:
    """Judge the error with which the master has answered a trial."""
    if status is None:
        return Finding(Result.UNKNOWN, "this needs an offer, and no agent has made one")
    if "requested feedback" in status.message:
        text = f"this check needs {OPERATION_FEEDBACK.requirement}"
        return Finding(Result.UNKNOWN, text, is_optional=True)
    if "does not contain" in status.message:
        return Finding(Result.YES, "allowed")
    if "authorized" in status.message:
        return Finding(Result.NO, "refused. Allow it to this principal in the masters' --acls")
    return Finding(Result.UNKNOWN, f"the master says: {status.message}")


def of_zookeeper(
    hosts: str, root: str, auth: str | None, tls: ZkTls | None, seconds: float
) -> Finding:
    """Check that the login can write the records in `root`, or create that node."""
    client = new_client(hosts, auth=auth, tls=tls)
    try:
        client.start(seconds)
        for parent in (PurePosixPath(root), *PurePosixPath(root).parents):
            trial, node = client.transaction(), str(parent / uuid.uuid4().hex)
            trial.create(node)
            trial.create(node)  # fails, so that ZooKeeper rolls the first one back
            outcome = trial.commit_async().get(timeout=seconds)[0]
            if not isinstance(outcome, NoNodeError):
                break
    except KazooTimeoutError:
        return Finding(Result.NO, f"{connect_problem(hosts, tls=tls)}. Check --zookeeper")
    except KazooException as error:
        outcome = error
    finally:
        client.stop()
        client.close()
    if isinstance(outcome, NoAuthError):
        remedy = "Set --zookeeper-auth-file, or give --zookeeper a path that this login may use"
        return Finding(Result.NO, f"{hosts} does not let this login write {root}. {remedy}")
    if not isinstance(outcome, RolledBackError):
        return Finding(Result.NO, f"{hosts} answers with {outcome!r}. See the log of ZooKeeper")
    text = f"{hosts} can store the records in {root}"
    return Finding(Result.YES, text) if auth else Finding(Result.WARNING, f"{text}. {OPEN_RECORDS}")
