"""The process of one benchmark: `python -m benchmarks.child NAME SIZE ARGUMENTS RESULT`."""

import dataclasses
import importlib
import json
import sys
from pathlib import Path

from benchmarks.ending import Failed, end_with_signals


def main(name: str, size: str, arguments: str, result: str) -> None:
    """Measure at the size `full` or `tiny`, and write the report as JSON."""
    end_with_signals()
    module = importlib.import_module(f"benchmarks.{name}")
    try:
        report = module.report(**(module.TINY if size == "tiny" else {}) | json.loads(arguments))
    except Failed as failure:
        sys.exit(failure.message)
    Path(result).write_text(json.dumps(dataclasses.asdict(report)))


if __name__ == "__main__":
    main(*sys.argv[1:])
