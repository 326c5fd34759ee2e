"""Serves the images of the tests on loopback until it is stopped."""

import argparse
import signal
import sys
import tempfile
from pathlib import Path

from tests.images import busybox, mariadb, postgres, redis, without_shell
from tests.registry import PASSWORD, USER, Registry


def main():
    parser = argparse.ArgumentParser("python -m tests.images", description=__doc__)
    parser.add_argument("port", type=int, help="0 chooses a free port")
    parser.add_argument("--login", action="store_true", help=f"require {USER}:{PASSWORD}")
    options = parser.parse_args()
    for stop in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(stop, lambda *_: sys.exit())
    images = {
        **{f"postgres:{version}": postgres(version) for version in ("17", "18", "18.1")},
        "mariadb:10": mariadb(),
        "redis:7": redis(),
        "without-shell:1": without_shell(),
        "busybox:1": busybox(Cmd=["sh"]),
    }
    with tempfile.TemporaryDirectory() as folder:
        registry = Registry(Path(folder), login=options.login)
        registry.port = options.port
        with registry:
            for name, image in images.items():
                image.push(registry, f"library/{name}")  # for agents whose default registry it is
                print(image.push(registry, name), flush=True)
            print(f"Serving at {registry.url}. Stop with Ctrl-C.", flush=True)
            signal.pause()


if __name__ == "__main__":
    main()
