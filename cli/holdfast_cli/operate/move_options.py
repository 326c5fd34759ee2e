"""The options of all commands that begin moves."""

import click

from holdfast.inputs.arguments import Amount
from holdfast.inputs.units import BYTES, SECONDS
from holdfast_cli.earlier_releases.names import renamed


class _Rate(click.ParamType[int]):
    """Bytes per second. It needs a unit: to rsync a bare 100 is 100K, and to svc.yml 100M."""

    name = "rate"

    def convert(
        self, value: str | int, param: click.Parameter | None, ctx: click.Context | None
    ) -> int:
        text = str(value).strip().removesuffix("/s")
        rate = 0.0 if text == "0" else BYTES.convert(text)
        if rate is None or 0 < rate < 1024:
            self.fail(
                "expected bytes per second with a unit, from 1K on, such as 500K or 100M, or 0 for"
                f" no limit; found {value!r}",
                param,
                ctx,
            )
        return int(rate)


limit_option = renamed(
    "--limit",
    "--bandwidth",
    "limit",
    type=_Rate(),
    metavar="RATE",
    help="Copy at most so many bytes per second, as in 100M. 0: no limit, the default.",
)
max_pause_option = click.option(
    "--max-pause",
    type=Amount(SECONDS),
    metavar="TIME",
    help="Give the move up if the instance would be stopped for longer. Default: 5m.",
)


def settings(limit: int | None, max_pause: float | None) -> dict[str, str]:
    """Return the query for those that were given."""
    given = {"limit": limit, "max_pause": None if max_pause is None else round(max_pause, 3)}
    return {key: str(value) for key, value in given.items() if value is not None}
