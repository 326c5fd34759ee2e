"""Lists and deletes the files of a WAL archive in an object store.

Usage: wal_store.py list|delete [OPTIONS of barman-cloud] URL FOLDER

`list` prints the keys, and `delete` reads them, one in each line. The commands of barman-cloud
delete WAL only with base backups of their own. So this runs in their Python, with their library.
"""

import os
import sys
from contextlib import closing
from importlib import import_module
from typing import Any, Iterator


def keys(store: Any, folder: str) -> Iterator[str]:
    """Yield all keys below the folder; with S3, only those of files that are not empty."""
    if hasattr(store, "s3"):  # barman 3.4 lists only the first 1,000 there
        pages = store.s3.meta.client.get_paginator("list_objects_v2")
        for page in pages.paginate(Bucket=store.bucket_name, Prefix=folder):
            yield from (each["Key"] for each in page.get("Contents", ()) if each["Size"])
    else:
        yield from store.list_bucket(folder, delimiter="")


def main(action: str, *arguments: str) -> None:
    parse = import_module("barman.clients.cloud_walrestore").parse_arguments
    config = parse([*arguments, "no-name", "no-file"])
    with closing(import_module("barman.cloud_providers").get_cloud_interface(config)) as store:
        if action == "delete":
            store.delete_objects(sys.stdin.read().splitlines())
        else:
            folder = os.path.join(store.path, config.server_name, "wals", "").lstrip("/")
            sys.stdout.writelines(f"{key}\n" for key in keys(store, folder))


if __name__ == "__main__":
    main(*sys.argv[1:])  # the last line of a traceback tells the cause
