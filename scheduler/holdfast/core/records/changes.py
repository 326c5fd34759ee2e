"""Tracks which pod instances have changed, so that no part of the core has to scan all instances.

A part of the core calls `follow` once, and gets its own set of instance names. The ledger, which
holds the service's records in memory, adds a name to all these sets whenever the instance changes.
The part removes the names that it has processed.

Each set is a dictionary whose values are None, because a dictionary keeps the order of insertion.
"""


class InstanceChanges:
    """The sets of changed instances of one service, one set for each follower."""

    def __init__(self) -> None:
        self._pod_names: dict[str, None] = {}
        """The names of all instances that have a record."""
        self._followers: list[dict[str, None]] = []
        """The sets that get the name of each changed instance."""
        self._report_followers: list[dict[str, None]] = []
        """The sets among `_followers` that also get the instances with a changed report."""

    def on_record_put(self, name: str) -> None:
        """Register that the instance has a new record, or its first one."""
        self._pod_names[name] = None
        self.mark_changed(name)

    def on_record_dropped(self, name: str) -> None:
        """Register that the record of the instance was deleted."""
        del self._pod_names[name]
        self.mark_changed(name)

    def forget_followers(self) -> None:
        """Stop adding names to the sets that were handed out so far."""
        self._followers = []
        self._report_followers = []

    def pod_names(self) -> dict[str, None]:
        """Return a new set with the names of all instances that have a record."""
        return self._pod_names.copy()  # a copy is ten times as fast as building a dictionary

    def follow(self) -> dict[str, None]:
        """Return a set that collects the changed instances, in the order of their first change.

        The set begins with all instances that have a record. A change of a reservation that an
        instance has left counts as a change of the instance. The caller removes the names that it
        has processed.
        """
        names = self.pod_names()
        self._followers.append(names)
        return names

    def follow_reports(self, names: dict[str, None]) -> None:
        """From now on, add to `names` each changed instance and each one with a changed report.

        A report is the message that an executor sends once a minute about its volumes and checks.
        """
        self._followers.append(names)
        self._report_followers.append(names)

    def on_report_changed(self, name: str) -> None:
        """Register that an executor's report has changed what is known about the instance."""
        for names in self._report_followers:
            names[name] = None

    def mark_changed(self, name: str) -> None:
        """Add the instance to the set of each follower, so that all of them process it again."""
        for names in self._followers:
            names[name] = None
