"""Asks the storage how it is, has the changes made that volumes need, and takes in the answers."""

import math
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace

from immutables import Map

from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.state import ImageState, PoolState, StorageState, why_unfit
from holdfast.core.effects import AskStorage
from holdfast.core.events import StorageAnswered
from holdfast.core.outbox import Outbox
from holdfast.core.records.kept_kind import has_storages
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import StorageSeen, Trouble
from holdfast.core.replicated.adoption import matters, note_all_listed, take_in
from holdfast.core.replicated.changes import after_change, brought_up_to_date, next_change
from holdfast.core.replicated.copies import why_in_doubt
from holdfast.core.replicated.encryption import drop_key
from holdfast.core.replicated.failover import FailedAttaches
from holdfast.core.replicated.guardrails import forbidden_volume
from holdfast.core.replicated.hanging import is_full
from holdfast.core.replicated.lost_restores import hold_back
from holdfast.core.replicated.search import Search, classes_of
from holdfast.core.replicated.supply import supply, why_missing
from holdfast.service.model import PodSpec

INSPECT_SECONDS = 20.0
AGAIN_SECONDS = 5.0
"""Between two looks at a storage, and after a request has failed."""

ANSWER_SECONDS = 15.0
"""An answer that takes longer counts as of this time after its question: it may be that old."""

INSPECTION_LOST_SECONDS = 120.0
CHANGE_LOST_SECONDS = 300.0
LONG_CHANGE_LOST_SECONDS = 3600.0
"""By then an answer is not waited for any more. To copy or remove a large image takes long."""

CUT_OFF_SECONDS = 3000.0
"""A copy that ends without a result after so long has met its time limit, and is continued."""

FILLING, EMPTIED = 0.8, 0.75
"""A pool is filling from the first share of it on, until it is below the second."""

MOST_CHANGES = 3
"""So many are under way at a time, and of those only one copy and one removal."""

_LONG = (ask.Flatten, ask.Remove)
_INACTIVE = "parts of its pool take no reads or writes. `ceph health detail` tells why"


@dataclass(slots=True)
class _Asked:
    """A request under way. The answer to an inspection is `outdated` for volumes changed since."""

    storage: str
    request: ask.Request
    at: float
    outdated: set[str]

    @property
    def patience(self) -> float:
        if isinstance(self.request, ask.Inspect):
            return INSPECTION_LOST_SECONDS
        return LONG_CHANGE_LOST_SECONDS if isinstance(self.request, _LONG) else CHANGE_LOST_SECONDS


class StorageRunner:
    """Keeps the replicated volumes of one ledger as their records ask."""

    def __init__(
        self,
        ledger: Ledger,
        out: Outbox,
        new_id: Callable[[], str],
        classes: Mapping[str, Collection[str] | None],
    ) -> None:
        """`classes` is as in CoreSettings."""
        self._ledger, self._out, self._new_id = ledger, out, new_id
        self._records = ledger.replicated
        self._in_use = {v.storage for pod in ledger.service.pods for v in pod.replicated_volumes}
        self._in_use.update(volume.storage for volume in self._records.volumes.values())
        for pod in (each for each in ledger.pods.values() if each.replicated):
            self._in_use.update(has_storages(pod, ledger.replicas).values())
        self._records.keep_storages(self._in_use)
        self._search = Search(ledger, self._in_use, classes_of(ledger.service.name, classes))
        self._changes = ledger.changes.follow() if self._in_use else {}
        self._attaches = FailedAttaches(ledger, out, new_id) if self._in_use else None
        self._framework_id = ledger.framework_id
        self._asked: dict[str, _Asked] = {}
        self._inspect_at: dict[str, float] = {}
        self._last_asked: dict[str, float] = {}
        """By class, when the last inspection began that has shown its images."""
        self._retry_at: dict[str, float] = {}
        self._passed: dict[str, set[ask.Change]] = {}
        """By volume, the changes that have failed, and wait until the others have had a turn."""
        self._all_at = 0.0
        self._failed_at: dict[str, float] = {}
        """The instances whose attach has failed since the storage was last asked, and when."""
        self.waiting: set[str] = set()
        """The instances that are looked at again with each answer."""

    def supply(self, name: str, spec: PodSpec, now: float) -> str | None:
        """Order the volumes that the instance lacks. Return why it cannot start yet."""
        if not self._in_use:
            return None
        doubt = why_in_doubt(self._ledger, name, spec)
        if doubt or spec.replicated_volumes or self._records.of_pod(name):
            self.waiting.add(name)
        if doubt or not spec.replicated_volumes:
            return doubt
        if why_not := self._search.why_not_over(name):
            return why_not
        if name in self._failed_at:
            return "its volume could not be attached, so its storage is checked first"
        before = self._ledger.pods.get(name)
        why = supply(self._ledger, name, spec, self._new_id, now)
        if why is None and self._ledger.pods.get(name) is not before:
            return "it continues with a volume that was found in its storage"  # so with other tasks
        return why

    def has_answered(self, storage: str, since: float) -> bool:
        """Return whether its images were looked at `since` then. If not, that is asked for."""
        if self._last_asked.get(storage, -math.inf) >= since:
            return True
        self._inspect_at.pop(storage, None)
        return False

    def prepare(self, now: float) -> bool:
        """Act on failed attaches before starts are decided. Return whether there was one."""
        if self._attaches is None:
            return False
        if self._framework_id != self._ledger.framework_id:  # claims name it
            self._framework_id = self._ledger.framework_id
            self._wake()
        failed = self._attaches.step(now)
        self._failed_at |= dict.fromkeys(failed, now)
        return bool(failed)

    def step(self, now: float) -> None:
        """Send the requests that are due."""
        if not self._in_use:
            return
        for id_, asked in list(self._asked.items()):
            if now - asked.at > asked.patience:
                self.answered(StorageAnswered(id_, "", None, Fault.UNREACHABLE, "no answer"), now)
        self._inspect(now)
        ids = [volume.id for name in self._changes for volume in self._records.of_pod(name)]
        if now >= self._all_at:
            ids, self._all_at = sorted(self._records.volumes), now + AGAIN_SECONDS
        self._changes.clear()
        self._change(ids, now)

    def _inspect(self, now: float) -> None:
        busy = {a.storage for a in self._asked.values() if isinstance(a.request, ask.Inspect)}
        for storage in sorted((self._in_use | self._search.due()) - busy):
            if self._failed_at or now >= self._inspect_at.get(storage, 0.0):
                own = self._records.volumes.values()
                known = sorted(v.id for v in own if v.storage == storage)
                self._ask(storage, ask.Inspect(tuple(known)), now)

    def _change(self, ids: Iterable[str], now: float) -> None:
        for id_ in ids:
            volume = brought_up_to_date(self._ledger, self._records.volumes[id_], now)
            self._records.put(volume)
            if self._records.now.why_away(volume.storage) or now < self._retry_at.get(id_, 0.0):
                continue
            change = next_change(self._ledger, volume, now, self._passed.get(id_, ()))
            if isinstance(change, ask.Flatten) and not self._has_room(change):
                change = next_change(self._ledger, volume, now)
            if change is None:
                self._records.note_trouble(id_, None)
                self._passed.pop(id_, None)
            elif isinstance(change, ask.Create) and (
                breach := forbidden_volume(
                    self._ledger, volume.storage, bool(volume.encryption), volume.source
                )
            ):  # the policy has changed since it was ordered
                known = self._records.now.troubles.get(id_)
                since = known.since if known else now
                self._records.note_trouble(id_, Trouble(Fault.REFUSED, str(breach), since))
            elif self._has_room(change):
                if change in self._passed.get(id_, ()):
                    del self._passed[id_]
                self._ask(volume.storage, change, now)

    def _has_room(self, change: ask.Change) -> bool:
        """A copy may take hours. It holds up only the removal of its volume and of its original."""
        asked = [a.request for a in self._asked.values() if not isinstance(a.request, ask.Inspect)]
        if isinstance(change, _LONG) and any(type(each) is type(change) for each in asked):
            return False
        for copy in (each for each in asked if isinstance(each, ask.Flatten)):
            volume = self._records.volumes.get(copy.volume_id)
            original = volume.source.volume_id if volume and volume.source else ""
            if isinstance(change, ask.Remove) and change.volume_id in (copy.volume_id, original):
                return False
        own = (each for each in asked if each.volume_id == change.volume_id)
        return len(asked) < MOST_CHANGES and all(isinstance(each, ask.Flatten) for each in own)

    def _ask(self, storage: str, request: ask.Request, now: float) -> None:
        id_ = self._new_id()
        self._asked[id_] = _Asked(storage, request, now, set())
        self._out.send(AskStorage(id_, self._ledger.service.name, storage, request))

    def answered(self, event: StorageAnswered, now: float) -> None:
        """Take in the answer to a request of this core."""
        asked = self._asked.pop(event.id, None)
        if asked is None:
            return
        if isinstance(asked.request, ask.Inspect):
            self._inspected(asked, event, now)
            self._records.keep_storages(self._in_use | self._search.open)
        elif isinstance(event.state, ImageState):
            self._changed(asked.storage, asked.request, event.state, now)
        elif _was_cut_off(asked, event, now):
            self._out.log(f"the copy into volume {asked.request.volume_id} takes long, and goes on")
        else:
            self._failed(asked.request, event, now)
        self._wake()

    def _wake(self) -> None:
        self._all_at = 0.0
        for name in sorted(self.waiting):
            self._ledger.changes.look_again(name)
        self.waiting.clear()

    def _inspected(self, asked: _Asked, event: StorageAnswered, now: float) -> None:
        storage, state = asked.storage, event.state
        before = seen = self._records.now.storages.get(storage, StorageSeen())
        self._failed_at = {name: at for name, at in self._failed_at.items() if at > asked.at}
        is_out = not isinstance(state, StorageState) or state.images is None or is_full(state.pool)
        if is_out and storage in self._in_use:
            self._records.unfit.clear()  # no agent could have attached a volume
        at = now
        if isinstance(state, StorageState):
            at = min(now, asked.at + ANSWER_SECONDS)
            seen = replace(seen, pool=state.pool, at=at, began=_began(state.pool, seen, now))
        if not isinstance(state, StorageState) or state.images is None:
            since = before.trouble.since if before.trouble else at
            trouble = Trouble(event.fault or Fault.UNREACHABLE, event.text or _INACTIVE, since)
            self._records.note_storage(storage, replace(seen, trouble=trouble))
            self._inspect_at[storage] = now + AGAIN_SECONDS
            self._search.failed(storage)
            if before.trouble is None:
                self._out.log(self._records.now.why_away(storage), warning=True)
            return
        fresh = {id_: each for id_, each in state.images.items() if id_ not in asked.outdated}
        fresh = {id_: each for id_, each in fresh.items() if matters(self._ledger, id_, each)}
        kept = {id_: each for id_, each in (before.images or {}).items() if id_ in asked.outdated}
        since = now if before.trouble or before.images is None else before.since
        images = {**fresh, **kept}
        unusable = {id_: before.unusable.get(id_, now) for id_ in images if not images[id_].usable}
        seen = replace(seen, images=Map(images), unusable=Map(unusable), trouble=None, since=since)
        self._records.note_storage(storage, seen)
        self._last_asked[storage] = asked.at
        self._inspect_at[storage] = at + INSPECT_SECONDS
        if before.trouble is not None:
            self._out.log(f"storage {storage} can be used again")
        for id_, image in sorted(fresh.items()):
            if told := take_in(self._ledger, storage, id_, image, now):
                self._out.log(told, warning=True)
        if self._search.answered(storage):
            self._in_use.add(storage)
        if not any(map(self._records.now.why_away, self._in_use)):
            note_all_listed(self._ledger)
        for told in hold_back(self._ledger):
            self._out.log(told, warning=True)

    def _changed(self, storage: str, made: ask.Change, image: ImageState, now: float) -> None:
        id_, seen = made.volume_id, self._records.now.storages[storage]
        volume = self._records.volumes.get(id_)
        # The answer may be older than the inspection that has found the volume missing.
        if volume is None or not why_missing(self._records.now, volume):
            for other in self._asked.values():
                other.outdated.add(id_)
            images = (seen.images or Map()).set(id_, image)
            self._records.note_storage(storage, replace(seen, images=images))
        if id_ not in self._passed:  # else it is of a change that is still to be made
            self._records.note_trouble(id_, None)
        self._retry_at.pop(id_, None)
        if volume is None:
            return
        if isinstance(made, ask.Remove) and image.size_mb is None:
            self._records.drop(id_)
            self._records.unlist(id_)
            drop_key(self._ledger, id_)
            self._passed.pop(id_, None)
            self._out.log(f"destroyed volume {id_} of {volume.pod} in storage {storage}")
            return
        self._records.put(after_change(volume, made))
        take_in(self._ledger, storage, id_, image, now)
        if isinstance(made, ask.Create):
            self._out.log(f"created volume {id_} of {volume.pod} in storage {storage}")
        elif isinstance(made, ask.Grow):
            self._out.log(f"volume {volume.path} of {volume.pod} has {image.size_mb} MB now")
        volume = self._records.volumes.get(id_)
        if volume is not None and next_change(self._ledger, volume, now) == made:
            self._retry_at[id_] = now + AGAIN_SECONDS

    def _failed(self, change: ask.Change, event: StorageAnswered, now: float) -> None:
        id_ = change.volume_id
        volume, before = self._records.volumes.get(id_), self._records.now.troubles.get(id_)
        if volume is None:
            return
        since = before.since if before else now
        trouble = Trouble(event.fault or Fault.UNREACHABLE, event.text, since)
        if before is not None and id_ in self._passed:  # the first that fails is the one shown
            trouble = before
        self._passed.setdefault(id_, set()).add(change)
        self._records.note_trouble(id_, trouble)
        self._retry_at[id_] = now + AGAIN_SECONDS
        self._inspect_at.clear()
        if before is None or before.text != trouble.text:
            self._out.log(f"volume {id_} of {volume.pod}: {trouble.text}", warning=True)


def _was_cut_off(asked: _Asked, event: StorageAnswered, now: float) -> bool:
    is_late = now - asked.at >= CUT_OFF_SECONDS and event.fault is Fault.UNREACHABLE
    return is_late and isinstance(asked.request, ask.Flatten)


def _began(pool: PoolState, before: StorageSeen, now: float) -> Map[str, float]:
    states = {
        "degraded": bool(pool.degraded or pool.unfound or pool.inconsistent),
        "unfit": bool(why_unfit(pool)),
        "full": is_full(pool),
        "filling": pool.used >= (EMPTIED if "filling" in before.began else FILLING),
    }
    return Map({state: before.began.get(state, now) for state, holds in states.items() if holds})
