"""Decides pgBackRest's options, the type of a backup, and what may be deleted. It does no I/O."""

import re
from typing import Any, Collection, Dict, List, Mapping, Optional, Sequence, Tuple
from urllib.parse import urlsplit

import wal_rules
from wal_rules import Refused, Segment, segment_named

Backup = Mapping[str, Any]
"""A backup as `pgbackrest info` describes it. Lists have the oldest first."""

LABEL = "PGBACKREST_LABEL"
"""The note that names pgBackRest's backup. Backups without it are tar archives in restic."""
ANNOTATION = "holdfast"
"""Marks the backups that the service has made. It deletes no others."""
CLASS_ANNOTATION = "holdfast-data-class"
"""The DATA_CLASS that a standby site finds in the backup. It is JSON, because it can be empty."""
DAY = 86400
PASSED_ON = re.compile(
    "PGBACKREST_(REPO1_(S3|AZURE|GCS|STORAGE)_.*|(COMPRESS|TCP|TLS)_.*|.*_TIMEOUT"
    "|PROCESS_MAX|BUFFER_SIZE|PRIORITY|START_FAST|REPO1_BLOCK_SIZE_MAP)"
)
"""The options that the env-file can set. With others pgBackRest could drop WAL or files, and still
report success."""
AMAZON_REGION = re.compile(r"[.-]([a-z]{2}(?:-[a-z]+)+-\d+)\.(?:vpce\.)?amazonaws\.com")
MISSING, DAMAGED = "missing", "damaged, or has another password"
OF_CONTENT = {"FileMissingError", "CryptoError", "FormatError", "JsonFormatError", "ChecksumError"}
"""The errors of pgBackRest that are about a file itself, and not about the way to it."""


def lost_info_file(message: str) -> Optional[Tuple[str, str]]:
    """Return the kind and the state of an info file, if an error says that it and its copy are
    lost. Return None for an error that may pass. The message has a line for each of the two."""
    file = re.search(r"unable to load info file '[^']*/(archive|backup)\.info'", message)
    errors = set(re.findall(r"^(\w+Error): ", message, re.MULTILINE))
    if not file or not errors or errors - OF_CONTENT:
        return None
    return file[1], MISSING if errors == {"FileMissingError"} else DAMAGED


def storage_options(folder: Mapping[str, Any]) -> Dict[str, str]:
    """Return the options, without `repo1-`, that lead to a tool folder. Raises Refused."""
    kind, given = folder["kind"], folder["environment"].get
    options = {
        "type": "posix" if kind == "folder" else kind,
        "storage-ca-file": given("RESTIC_CACERT") or given("SSL_CERT_FILE"),
    }
    if kind == "s3":
        url = urlsplit(folder["endpoint"])
        if url.scheme != "https":
            raise Refused("pgBackRest needs TLS. Give the repository a URL with s3:https://")
        host, in_host = url.hostname, AMAZON_REGION.search(url.hostname)
        region = in_host[1] if in_host else given("AWS_DEFAULT_REGION") or "us-east-1"
        by_host = host.endswith(".amazonaws.com") and "." not in folder["bucket"]
        more = {
            "s3-bucket": folder["bucket"],
            # restic finds the address of the region by itself.
            "s3-endpoint": f"s3.{region}.amazonaws.com" if host == "s3.amazonaws.com" else host,
            "storage-port": url.port,
            "s3-region": region,
            "s3-uri-style": "host" if by_host else "path",
            "s3-key": given("AWS_ACCESS_KEY_ID"),
            "s3-key-secret": given("AWS_SECRET_ACCESS_KEY"),
            "s3-token": given("AWS_SESSION_TOKEN"),
        }
    elif kind == "azure":
        more = {
            "azure-container": folder["bucket"],
            "azure-account": given("AZURE_ACCOUNT_NAME"),
            "azure-endpoint": f"blob.{given('AZURE_ENDPOINT_SUFFIX') or 'core.windows.net'}",
            "azure-key": given("AZURE_ACCOUNT_KEY") or given("AZURE_ACCOUNT_SAS"),
            "azure-key-type": "shared" if given("AZURE_ACCOUNT_KEY") else "sas",
        }
    elif kind == "gcs":
        more = {"gcs-bucket": folder["bucket"], "gcs-key": given("GOOGLE_APPLICATION_CREDENTIALS")}
    else:
        more = {}
    return {name: str(value) for name, value in {**options, **more}.items() if value}


def next_type(backups: Sequence[Backup], now: float, full_days: int, version: str) -> str:
    """Return `full` or `incr`. An hour is spare, because a schedule starts a little late.

    Agents can have different versions. An old one would refer to files that a new one has stored
    in blocks as if they were whole, and its backup could not be restored.
    """
    if backups and backups[-1]["backrest"]["version"] != version:
        return "full"
    last = max((each["timestamp"]["start"] for each in backups if not each["prior"]), default=0)
    return "full" if now - last > full_days * DAY - 3600 else "incr"


def expired(backups: Sequence[Backup], named: Collection[str]) -> List[str]:
    """Return the labels that no receipt names or depends on, the newest first.

    Those after the last named one stay, because a receipt may be on its way. So does the last one
    of a former database: pgBackRest refuses to empty a stanza.
    """
    labels = [each["label"] for each in backups]
    last = max((index for index, label in enumerate(labels) if label in named), default=-1)
    needed = {*named, *labels[last:]}
    found = []
    for backup in reversed(backups):
        if backup["label"] in needed or ANNOTATION not in backup.get("annotation", ()):
            needed.update((backup["prior"], *(backup["reference"] or ())))
        else:
            found.append(backup["label"])
    return found


def own_wal(backup: Backup) -> List[Segment]:
    """Return the segments without which a backup is not consistent."""
    first, last = (segment_named(backup["archive"][end]) for end in ("start", "stop"))
    return [Segment(first.timeline, number) for number in range(first.number, last.number + 1)]


def free_folders(
    present: Collection[str], unneeded: Collection[str], backups: Sequence[Backup]
) -> List[str]:
    """Return the folders of WAL in which no file is needed. Each has up to 256 segments."""
    needed = {*present} - {*unneeded} | {each.name for one in backups for each in own_wal(one)}
    return sorted({name[:16] for name in unneeded} - {name[:16] for name in needed})


def cut_segments(history: str) -> List[str]:
    """Return the segments in which the former timelines end. Each standby has another part of
    them, and the next timeline's first segment repeats all that counts."""
    switches = wal_rules.switches(history)
    return [Segment(each.parent, wal_rules.number_at(each.position)).name for each in switches]


def for_standby(
    backups: Sequence[Backup], begins: Mapping[int, int], archived: Collection[Segment], kept: int
) -> Optional[Backup]:
    """Return the newest backup from which the archive leads to the leader's own WAL.

    `begins` are the leader's `beginnings`, and `kept` is the number of its first segment.
    """
    for backup in reversed(backups):
        first = own_wal(backup)[0]
        start, stop = (wal_rules.offset(backup["lsn"][end]) for end in ("start", "stop"))
        left_at = min((begins[each] for each in begins if each > first.timeline), default=stop)
        if first.timeline in begins and left_at >= stop and not backup["error"]:
            reached = first.number + len(wal_rules.unbroken(start, begins, archived))
            return backup if reached >= kept else None
    return None
