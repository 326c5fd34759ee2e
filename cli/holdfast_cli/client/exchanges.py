"""`-v`: logs each HTTP request to standard error."""

import logging


def show_exchanges(paths: bool = True) -> None:
    """Log method, path, query, status and size, with the milliseconds since the command began.

    Headers and bodies are left out: they contain tokens and values of parameters. Without `paths`
    only connections are logged: the path of a webhook is its credential.
    """
    handler = logging.StreamHandler()
    handler.setFormatter(logging.Formatter("%(relativeCreated)6.0f ms  %(message)s"))
    handler.addFilter(lambda record: paths or str(record.msg).startswith("Starting new"))
    exchanges = logging.getLogger("urllib3.connectionpool")
    exchanges.handlers = [handler]
    exchanges.propagate = False
    exchanges.setLevel(logging.DEBUG)
