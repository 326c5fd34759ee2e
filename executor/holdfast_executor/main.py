"""The entry point of the archive.

Runs the executor; or `bootstrap`, called by a task; or `download` or `unpack`, called by the
executor.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from holdfast_executor.contract import BOOTSTRAP_NAME, DOWNLOAD_NAME, ENV_RUNTIME_PATH, UNPACK_NAME

if TYPE_CHECKING:
    from holdfast_executor.tls import Tls


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the program that is asked for; without arguments run the executor until it is done."""
    words = list(sys.argv[1:] if arguments is None else arguments)
    if words[:1] == [BOOTSTRAP_NAME]:
        from holdfast_executor import bootstrap

        return bootstrap.main(words[1:], os.environ)
    if words[:1] == [DOWNLOAD_NAME]:
        from holdfast_executor.downloads import main as download

        return download.main(words[1:], os.environ)
    if words[:1] == [UNPACK_NAME]:
        from holdfast_executor import unpack

        return unpack.main(words[1:])
    if words:
        sys.stderr.write("usage: python3 holdfast-executor.pyz [bootstrap FLAGS...]\n")
        return 2
    return _run_executor()


def _run_executor() -> int:
    from holdfast_executor import process, settings, supervisor
    from holdfast_executor.reactor import Reactor

    if not __file__.startswith("/proc/"):
        _import_all()
    own_environment = dict(os.environ)
    try:
        found = settings.read(own_environment)
        own_environment.pop(settings.TOKEN, None)  # child processes do not inherit it
        tls = _tls(own_environment)
    except ValueError as error:
        sys.stderr.write(f"holdfast executor: {error}\n")
        return 2
    process.keep_files_from_children()
    process.become_subreaper()
    stdout, stderr = supervisor.standard_streams(found.sandbox)
    log = _logger(stderr.write)
    reactor = Reactor()
    runner = supervisor.Supervisor(reactor, found, tls, own_environment, log, stdout, stderr)
    reactor.handle_signals(lambda: runner.shutdown("the executor received a signal to stop"))
    if runtime_path := own_environment.get(ENV_RUNTIME_PATH):
        from holdfast_executor import runtimes

        runtimes.keep(reactor, runtime_path, log)
    runner.start()
    try:
        reactor.run()
    finally:
        runner.remove_secrets()
    log("done")
    return 0


def _import_all() -> None:
    """Leave no import for later: the archive has no copy in memory, so a task could change it."""
    import pkgutil

    for module in pkgutil.walk_packages([os.path.dirname(__file__)], "holdfast_executor."):
        with suppress(ImportError):  # the launch or the order that needs it reports that
            __import__(module.name)


def _tls(environment: Mapping[str, str]) -> Tls | None:
    """Return the TLS settings if the agent uses TLS. Imported only then, because the import is
    slow.
    """
    if environment.get("LIBPROCESS_SSL_ENABLED", "").lower() not in ("1", "true"):
        return None
    from holdfast_executor.tls import Tls

    return Tls(environment)


def _logger(write: Callable[[bytes], None]) -> Callable[[str], None]:
    def log(text: str) -> None:
        stamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        write(f"{stamp} holdfast-executor: {text}\n".encode("utf-8", "replace"))

    return log
