"""A removed leader cannot say that it has given up, so the operator names the next one.

Any other dispute must end by itself.
"""

from tests.simulation.parts.leaders.services import ENDPOINT


def missing(world) -> list[str]:
    role = world.newest.view.endpoint_roles.get(ENDPOINT)
    is_removed = role is not None and role.elected not in (None, *world.pod_names())
    return ["the removed leader has no successor"] if is_removed else []
