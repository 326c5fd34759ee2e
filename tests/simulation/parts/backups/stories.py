"""The services and the beginning that the stories of backups share."""

from tests.simulation.parts.backups.faults import DEPLOYED
from tests.simulation.run import briefly
from tests.simulation.world import World

ALONE = 44
"""The seed of one instance with a `command`, `keep: {last: 1}`, and no schedule."""
STOPS = 28
"""The same with `snapshot: stop`."""
SHARDS = 14
"""The same with two instances that are restored together."""
COPIES = 7
"""The same with two copies, of which `member` chooses the second."""
MEMBERS = 55
"""The same copies with `snapshot: stop`."""
SCHEDULED = 166
"""The seed of two shards that are backed up every minute."""


def after_a_backup(seed: int, faults: str) -> World:
    """Return the world after a first backup, these faults, and a last backup of each instance."""
    return briefly(seed, f"{DEPLOYED}:backup_now:0,{faults}", 10.0, "backups")
