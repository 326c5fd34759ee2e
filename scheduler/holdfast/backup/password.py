"""Changes the password of a repository in all folders of a framework.

Both passwords come from `env-file`, and either opens a folder while both are there. First each
folder gets a key for the new one; then the keys of the former one go. Each step looks at what is
there, so the change can be repeated after a crash, and mends folders that differ.
"""

import threading
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum

from holdfast.agent.backup.restic import Restic, json_in
from holdfast.agent.backup.rules.contents import backups_in
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.work import FORMER_PASSWORD, PASSWORD, why_password_unused
from holdfast.agent.backup.tool_folder import TOOL_PASSWORD
from holdfast.backup import folders, index
from holdfast.backup.listing import Lister
from holdfast.backup.restic import open_folder
from holdfast.core.view import View
from holdfast.service.hosted import backup_folders, index_folder, keys_folder, records_folder

LOOK_SECONDS, WAIT_SECONDS = 1.0, 3600.0
"""The pause between looks at backups that may use the former password, and the longest wait."""

LIST_SECONDS = 3600.0
MOST_KEYS = 20
"""restic tries no more keys of a folder."""

NAMED = 5


class State(StrEnum):
    RUNNING = "running"
    DONE = "done"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Progress:
    """How far a change is, or how it has ended."""

    state: State
    message: str


class PasswordChanges:
    """Runs the changes of a framework in the background, one for each repository at a time."""

    def __init__(
        self, lister: Lister, framework: str, views: Callable[[], Mapping[str, View]]
    ) -> None:
        self._lister, self._framework, self._views = lister, framework, views
        self._progress: dict[str, Progress] = {}
        self._lock = threading.Lock()

    def progress(self, name: str) -> Progress | None:
        """Return that of the last change since this scheduler leads."""
        return self._progress.get(name)

    def refusal(self, name: str) -> str:
        """Read the env-file again, and return why no change can begin; "" if one can."""
        repository = self._lister.repositories.named(name)
        if why := repository.reload():
            return f"{why}. Nothing was changed"
        told, file = repository.environment, repository.env_file
        if why := why_password_unused(told):
            return f"{file}: {why}. Nothing was changed"
        if told.get(FORMER_PASSWORD, "") in ("", told[PASSWORD]):
            return (
                f"{file} must have two passwords: the new one as {PASSWORD}, and the present one as"
                f" {FORMER_PASSWORD}. Nothing was changed. Write them there, also on the machines"
                " of standby schedulers, then repeat the command"
            )
        return ""

    def start(self, name: str, ended: Callable[[Progress], object]) -> None:
        """Begin a change, unless one is under way. `ended` is called with its result."""
        with self._lock:
            last = self._progress.get(name)
            if last is not None and last.state is State.RUNNING:
                return
            self._progress[name] = Progress(State.RUNNING, "looking for its folders")

        def say(text: str) -> None:
            self._progress[name] = Progress(State.RUNNING, text)

        def run() -> None:
            result = Progress(State.FAILED, "The change broke off. The scheduler's log tells why")
            try:
                result = Change(self._lister, name, self._framework, self._views, say).run()
            finally:
                self._progress[name] = result
                ended(result)

        threading.Thread(target=run, name="password", daemon=True).start()


class Change:
    """One change of the repository `name`. A folder that fails holds up no other."""

    def __init__(
        self,
        lister: Lister,
        name: str,
        framework: str,
        views: Callable[[], Mapping[str, View]],
        say: Callable[[str], object],
    ) -> None:
        self._lister, self._name, self._framework = lister, name, framework
        self._views, self._say = views, say
        told = lister.repositories.named(name).environment
        self._new, self._former = told[PASSWORD], told[FORMER_PASSWORD]
        self._failed: dict[str, Failed] = {}
        self._is_pinned, self._has_tools = bool(told.get(TOOL_PASSWORD)), False

    def run(self) -> Progress:
        found = self._folders()
        if self._has_tools and not self._is_pinned:
            return Progress(
                State.FAILED,
                f"A service's own backup tool uses {self._name}, and its passphrase cannot change."
                f" Nothing was changed. Add {TOOL_PASSWORD} with the value of {FORMER_PASSWORD} to"
                " the env-file and all its copies, keep that line for good, and repeat the command",
            )
        added = self._each(found, "adding the new password to", self._add_key)
        if busy := self._await_backups():
            return self._failure(f"{busy} may still need the former password")
        late = [each for each in self._folders() if each not in added]  # those backups made them
        added += self._each(late, "adding the new password to", self._add_key)
        changed = self._each(added, "removing the former password from", self._remove_keys)
        if self._failed:
            return self._failure(f"{len(changed)} folders have it. {self._failures()}")
        if not changed:
            return Progress(
                State.FAILED,
                f"{self._name} has no folder of {self._framework}, so nothing was changed. Check"
                " its `url`",
            )
        return Progress(
            State.DONE,
            f"All {len(changed)} folders of {self._framework} in {self._name} open with the new"
            f" password, and none with the former. Move the line {FORMER_PASSWORD} from the"
            " env-file to a safe place: copies of the repository may need it."
            " If other schedulers use this repository, type the command for each first"
            f"{self._untouched(changed)}",
        )

    def _untouched(self, changed: Iterable[str]) -> str:
        """Return a sentence on the other services, where folders can be listed."""
        if self._lister.repositories.named(self._name).path is None:
            return ""
        try:
            found = self._lister.of_disk(self._name, folders.services_in)
        except Failed as error:
            return f". It is not known whether there are any: {error}"
        others = sorted(found - {each.partition("/")[0] for each in changed})
        return f". These services keep their password: {', '.join(others)}" if others else ""

    def _failure(self, why: str) -> Progress:
        return Progress(
            State.FAILED,
            f"The change to the new password of {self._name} is not complete: {why}. Keep both"
            " passwords in the env-file, and repeat the command",
        )

    def _failures(self) -> str:
        wrong = f"neither password opens it. Write the one that does as {FORMER_PASSWORD}"
        told = [
            f"{folder or self._name}:"
            f" {wrong if error.trouble is FailureCode.WRONG_PASSWORD else error}"
            for folder, error in list(self._failed.items())[:NAMED]
        ]
        more = len(self._failed) - NAMED
        return "; ".join([*told, *([f"and {more} more"] if more > 0 else [])])

    def _folders(self) -> list[str]:
        """Return all that exist: also of services that were removed, and the scheduler's own."""
        specs = {name: view.service for name, view in self._views().items()}
        todo, found = list(dict.fromkeys([self._framework, *specs])), list[str]()
        tools = (each for spec in specs.values() for pod in spec.pods for each in pod.tool_folders)
        self._has_tools = any(each.repository == self._name for each in tools)
        for service in todo:
            known = backup_folders(specs[service]) if service in specs else ()
            reading = self._lister.read(self._name, service, known, LIST_SECONDS)
            self._failed |= reading.failed
            found += reading.existing
            for folder, snapshots in reading.existing.items():
                self._has_tools |= any(each.is_receipt for each in backups_in(folder, snapshots))
            if reading.index is not None:
                found.append(index_folder(service))
                todo += sorted(index.entries(reading.index, index.SERVICE) - set(todo))
        for own in (records_folder(self._framework), keys_folder(self._framework)):
            try:
                if open_folder(self._lister.repositories, self._name, own).snapshots() is not None:
                    found.append(own)
            except Failed as error:
                self._failed[own] = error
        return found

    def _each(self, wanted: Iterable[str], doing: str, step: Callable[[str], None]) -> list[str]:
        """Return the folders in which the step has succeeded."""
        done = []
        for folder in wanted:
            self._say(f"{doing} {folder}")
            try:
                step(folder)
            except Failed as error:
                self._failed[folder] = error
            else:
                self._failed.pop(folder, None)
                done.append(folder)
        return done

    def _with(self, password: str, folder: str) -> Restic:
        known = self._lister.repositories
        return open_folder(known, self._name, folder, limit=None, writes=True, password=password)

    def _opens(self, password: str, folder: str) -> bool:
        try:
            found = self._with(password, folder).snapshots()
        except Failed as error:
            if error.trouble is not FailureCode.WRONG_PASSWORD:
                raise
            return False
        if found is None:
            raise Failed("it has gone meanwhile")
        return True

    def _add_key(self, folder: str) -> None:
        if not self._opens(self._new, folder):
            line = f"{self._new}\n".encode()
            self._with(self._former, folder).run("key", "add", input=line)
            if not self._opens(self._new, folder):
                raise Failed("restic has added a key, but the new password does not open it")

    def _remove_keys(self, folder: str) -> None:
        """Remove them with the new password, whose own key restic never removes."""
        for _ in range(MOST_KEYS):
            if not self._opens(self._former, folder):
                return
            keys = json_in(self._with(self._former, folder).run("key", "list", "--json"))
            used = next(each["id"] for each in keys if each["current"])
            self._with(self._new, folder).run("key", "remove", used, alone=True)
        raise Failed("the former password still opens it. Do the credentials allow to delete?")

    def _await_backups(self) -> str:
        """Wait for the backups and restores that run now. Return one that takes too long."""
        waiting, deadline = self._running(), time.monotonic() + WAIT_SECONDS
        while waiting := {id_: name for id_, name in self._running().items() if id_ in waiting}:
            what = f"the backup or restore of {min(waiting.values())}"
            if time.monotonic() > deadline:
                return what
            self._say(f"waiting for the end of {what}")
            time.sleep(LOOK_SECONDS)
        return ""

    def _running(self) -> dict[str, str]:
        """Return the instances that work on a repository, by the id of the task."""
        return {
            task.id: pod.name
            for view in self._views().values()
            for pod in view.pods.values()
            for task in pod.tasks
            if not task.dead and task.name in view.service.backups
        }
