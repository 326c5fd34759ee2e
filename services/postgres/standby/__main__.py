"""Shows and changes the role of this site: the client `site`."""

import argparse
import os
import sys

from member import become_user
from wal import Unreachable
from wal_rules import Refused

from standby import keeper, report, setup, source, switch
from standby.rules import COMMAND


def own_name(given: str) -> str:
    if given != switch.SERVICE:
        raise argparse.ArgumentTypeError(f"this service is {switch.SERVICE}. Nothing was changed")
    return given


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(COMMAND, description="Show or change the role of this site.")
    add = parser.add_subparsers(dest="command").add_parser
    add("status", help="show the role and the lag")
    add("check", help="check again that this agent can run the source's databases")
    promote = add("promote", help="stop writes at the source, and take them over without a loss")
    promote.add_argument(
        "--force", type=own_name, metavar="SERVICE", help="the source is lost: accept a loss"
    )
    promote.add_argument(
        "--timeout", type=int, default=120, metavar="SECONDS", help="then cancel (default: 120)"
    )
    add("cancel", help="call off an unfinished switch to this site")
    demote = add("demote", help="stop writes at this site, and keep its data")
    demote.add_argument("service", type=own_name, metavar="SERVICE")
    follow = add("follow", help="DELETE all data of this site, and copy the source")
    follow.add_argument("--discard", type=own_name, metavar="SERVICE", required=True)
    return parser.parse_args()


def status() -> None:
    sight = switch.look()
    if not sight.archived:
        sight = keeper.with_archive(sight)
    print(report.summary(sight))
    for alert in report.alerts(sight):
        if alert.key not in ("role", "lag"):  # the summary has these
            print(alert.text)


def check() -> None:
    if not source.HOSTS:
        raise Refused("there is no server to check, because SOURCE_HOSTS is not set")
    host, _ = setup.checked_source(has_copy=True)
    print(f"The source {host} has passed the check.")


def main() -> None:
    given = arguments()
    os.environ["HOME"] = os.getcwd()  # libpq looks for files there
    if os.geteuid() == 0:  # the check of a source runs PostgreSQL
        become_user()
    commands = {
        "check": check,
        "promote": lambda: switch.force() if given.force else switch.promote(given.timeout),
        **{"cancel": switch.cancel, "demote": switch.demote, "follow": switch.follow},
    }
    try:
        commands.get(given.command, status)()
    except (Refused, OSError, Unreachable) as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(f"interrupted. `{COMMAND} status` shows what is left to do")


if __name__ == "__main__":
    main()
