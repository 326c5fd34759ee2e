"""Opens the records of any release, stores their conversion, and undoes it for `--roll-back`."""

from threading import Event

import structlog

from holdfast import __version__
from holdfast.engine.exit import EXIT_RECORDS, Fatal
from holdfast.releases import BASE_FORMAT, RELEASES
from holdfast.state.store import Record, Writes
from holdfast.state.zookeeper import ZooKeeperStore
from holdfast.upgrade.errors import CannotUpgrade
from holdfast.upgrade.migration import Migration, plan_rollback, plan_upgrade

log = structlog.get_logger("holdfast")


class UpgradingStore:
    """A store that converts records of a former release in memory, and stores that as late as it
    can: a start that is refused before leaves them to that release."""

    def __init__(self, store: ZooKeeperStore) -> None:
        self._store = store
        self._pending: Migration | None = None

    def load(self) -> dict[str, Record]:
        """Return the records in the present format. Raises Fatal if they cannot be converted."""
        records = self._store.load()
        if self._store.schema.is_current:
            return records
        try:
            self._pending = plan_upgrade(self._store.schema, records, self._store.kept())
        except CannotUpgrade as error:
            text = f"The records in ZooKeeper {self._store.where} cannot be converted: {error}"
            raise Fatal(f"{text}. Nothing was changed; tasks keep running", EXIT_RECORDS) from error
        return self._pending.records

    def store_conversion(self) -> None:
        """Store what `load` has converted, if anything. From then on the former release refuses."""
        migration, self._pending = self._pending, None
        if migration is None:
            return
        self._store.migrate(migration.steps, migration.records)
        if migration.records:
            log.info(
                f"the records of Holdfast {RELEASES[migration.former]} were converted to format"
                f" {BASE_FORMAT}; tasks keep running. ZooKeeper has a copy for --roll-back",
                records=len(migration.records),
            )

    def commit(self, writes: Writes) -> None:
        self.store_conversion()
        self._store.commit(writes)

    def wipe(self) -> None:
        self.store_conversion()
        self._store.wipe()

    def keep_copy(self, path: str) -> str:
        """Copy a record that cannot be read; return a sentence on where it is."""
        if self._pending is not None:
            return f"The records are still those of Holdfast {RELEASES[self._pending.former]}."
        return self._store.keep_copy(path)


def roll_back(store: ZooKeeperStore, stop: Event) -> None:
    """Give the records the format that they had before the last upgrade. Raises Fatal.

    While another scheduler leads, it waits as a standby would.
    """

    def waits(line: str) -> None:
        log.warning(f"{line} --roll-back begins when all other schedulers have stopped.")

    if not store.elect(stop, waits):
        raise _refused("it was interrupted")
    records, kept = store.load(), store.kept()
    if standbys := store.standbys():  # one may convert the records again, or misread them
        raise _refused(
            f"the schedulers at {', '.join(standbys)} would lead next. Stop all schedulers of the"
            " service, and try again"
        )
    if store.schema.is_current and not records and not kept:
        store.wipe()  # the election has written the present format, which former releases refuse
        raise _refused(
            f"ZooKeeper {store.where} has no records of this service. Check its name and"
            " --zookeeper"
        )
    was_former = store.schema.is_former
    try:
        migration = plan_rollback(store.schema, records, kept)
    except CannotUpgrade as error:
        raise _refused(str(error)) from error
    store.migrate(migration.steps, migration.records)
    if was_former:
        log.warning(
            "--roll-back: the records are already those of a former release. This scheduler exits"
            f" without leading. To run Holdfast {__version__}, start it without --roll-back and"
            " HOLDFAST_ROLL_BACK"
        )
        return
    log.info(
        f"the records are those of Holdfast {RELEASES[migration.former]} again; tasks keep running."
        " Start that release now"
    )


def _refused(why: str) -> Fatal:
    return Fatal(f"--roll-back: {why}. Nothing was changed; tasks keep running", EXIT_RECORDS)
