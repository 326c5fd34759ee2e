"""Keeps a new service off the hosts that are in maintenance, which may be switched off.

Each service stores the closed hosts in its own *ledger* (its records). A *cordon* closes a host for
maintenance. An *evacuation* closes a host and also moves the instances away. A service that is
added during a maintenance has missed the operator's command, so `hosting.py` copies these records
from the other services.
"""

from collections.abc import Collection

from holdfast.core.records.ledger import Ledger


def copy_closed_hosts(new_ledger: Ledger, other_ledgers: Collection[Ledger]) -> str | None:
    """Copy the cordons and evacuations of the other services into the new service's ledger.

    Return a warning for the operator, or None if no host is closed.
    """
    # A service that is being uninstalled does not learn that a maintenance has ended. So its
    # records count only if all services are being uninstalled.
    staying_ledgers = [ledger for ledger in other_ledgers if ledger.uninstalling is None]
    for ledger in staying_ledgers or other_ledgers:
        for cordon in ledger.cordons.values():
            new_ledger.put_cordon(cordon)
        for evacuation in ledger.evacuations.values():
            new_ledger.put_evacuation(evacuation)

    hosts = sorted({*new_ledger.cordons, *new_ledger.evacuations})
    if not hosts:
        return None
    return (
        f"nothing of it starts on hosts in maintenance ({', '.join(hosts)}), until `holdfast"
        f" maintenance end {hosts[0] if len(hosts) == 1 else 'HOST'}`"
    )
