"""Tells the parts of a core which pod instances have changed, so that none looks at all."""


class Changes:
    def __init__(self) -> None:
        self._pod_names: dict[str, None] = {}
        self._followers: list[dict[str, None]] = []
        self._listeners: list[dict[str, None]] = []

    def put(self, name: str) -> None:
        """The pod instance has a new record."""
        self._pod_names[name] = None
        self.look_again(name)

    def drop(self, name: str) -> None:
        del self._pod_names[name]
        self.look_again(name)

    def forget_followers(self) -> None:
        self._followers, self._listeners = [], []

    def pod_names(self) -> dict[str, None]:
        """Return all that have a record. A copy is ten times as fast as a new dictionary."""
        return self._pod_names.copy()

    def follow(self) -> dict[str, None]:
        """Return the pod instances with a change of their record, or of what they left, from now
        on; to begin with all there are.

        They are in the order of their first change. Whoever follows clears what it has looked at.
        """
        names = self.pod_names()
        self._followers.append(names)
        return names

    def follow_reports(self, names: dict[str, None]) -> None:
        """From now on add the instances that `follow` would, and those with new `evidence`."""
        self._followers.append(names)
        self._listeners.append(names)

    def reported(self, name: str) -> None:
        """The `evidence` of the pod instance has changed."""
        for names in self._listeners:
            names[name] = None

    def look_again(self, name: str) -> None:
        """Have those that follow the records look at the pod instance."""
        for names in self._followers:
            names[name] = None
