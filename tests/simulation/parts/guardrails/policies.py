"""The policies that the operator writes, and what each of them really allows."""

from dataclasses import dataclass, replace

import yaml

from holdfast.service.model import Constraint, Operator
from tests.simulation.agent import ABROAD, REGION
from tests.simulation.parts.backups.services import REPOSITORY
from tests.simulation.parts.replicated.services import ORIGIN, OTHER, STORAGE

CLASS, WEAK = "personal", "public"


@dataclass(frozen=True)
class Rules:
    """`regions` is None for all agents, also those without one. With `stores` the repository and
    the storage are within them. With `may_clone` the service `origin` has no stricter class.
    With any region, images must be pinned, and backups recent if it `wants_backups`."""

    regions: tuple[str, ...] | None
    stores: bool = True
    may_clone: bool = True
    wants_backups: bool = True

    def has(self, region):
        return self.regions is None or region in self.regions

    @property
    def text(self):
        own = {}
        if self.regions:
            own = {"regions": list(self.regions)}
            own |= {"max-backup-age": "26h"} if self.wants_backups else {}
        if self.regions and self.stores:
            own |= {"repositories": [REPOSITORY], "storage-classes": [STORAGE, OTHER]}
        origin = {"services": [ORIGIN]} | ({} if self.may_clone else {"regions": ["vault"]})
        classes = {WEAK: {}, "original": origin}
        classes |= {CLASS: own} if self.regions != () else {}
        images = {"images": {"pin": "required"}} if self.regions else {}
        return yaml.safe_dump({"classes": classes, **images})


POLICIES = {
    "home": Rules((REGION,)),
    "both": Rules((REGION, ABROAD)),
    "abroad": Rules((ABROAD,)),
    "no_stores": Rules((REGION,), stores=False),
    "no_clone": Rules((REGION,), may_clone=False),
    "no_class": Rules((), stores=False, may_clone=False),
    "free": Rules(None),
}


OUTSIDE = {0: ABROAD, 10: ABROAD, 11: None}
"""The regions of the added machines, by their numbers."""

ANYWHERE = Constraint("@region", Operator.IS_NOT, "nowhere")
"""With a rule on @region, nothing but the policy keeps an instance in the master's region."""

BROKEN = "classes: [personal"


def classified(spec):
    pods = (replace(pod, placement=(*pod.placement, ANYWHERE)) for pod in spec.pods)
    return spec if spec.data_class else replace(spec, pods=tuple(pods), data_class=CLASS)
