"""I4: the records explain each reservation on the machines, and claim no other."""

from collections.abc import Iterator

from tests.simulation import resources


def open_books(world) -> list[str]:
    """Retired reservations destroyed on order, on a machine that can be seen."""
    there = {
        resources.labels(kind).get("resource_id") for agent in world.agents for kind in agent.total
    }
    view = world.newest.view
    seen = {agent.id for agent in world.agents if agent.reachable}
    return [
        left.id
        for left in view.retired.values()
        if left.reservation.agent_id in seen
        and all(volume.id in view.destroy_intents for volume in left.reservation.volumes)
        and not there & left.reservation.resource_ids
    ]


def unexplained(world) -> Iterator[str]:
    """Reservations on machines that no record explains and no quarantine lists."""
    view = world.newest.view
    held = {
        (pod.reservation.hostname, id_)
        for pod in view.pods.values()
        if pod.reservation is not None
        for id_ in pod.reservation.resource_ids
    }
    retired = {
        (left.reservation.hostname, id_)
        for left in view.retired.values()
        for id_ in left.reservation.resource_ids
    }
    duplicates = {
        (each.host.agent_id, id_) for each in view.duplicates.values() for id_ in each.resource_ids
    }
    yield from _too_small(world)
    for agent in world.agents:
        if not agent.reachable:
            continue
        for kind in agent.total:
            id_ = resources.labels(kind).get("resource_id", "")
            volume = resources.persistence_id(kind)
            where = (agent.hostname, id_)
            listed = volume or f"{id_}/{kind[0]}@{agent.id}"
            if resources.role(kind) != world.target.role or where in held:
                continue
            if listed in view.quarantined or (agent.id, id_) in duplicates:
                continue
            if where not in retired:
                yield f"{kind[0]} of {id_} on {agent.hostname} is neither known nor quarantined"
            elif volume is None:
                yield f"{kind[0]} of the retired {id_} on {agent.hostname} is not freed"


def _too_small(world) -> Iterator[str]:
    """Pod instances for which less is reserved than the records say."""
    for name, pod in world.newest.view.pods.items():
        held = pod.reservation
        agent = next((a for a in world.agents if held and a.id == held.agent_id), None)
        if held is None or agent is None:
            continue
        there = {"cpus": 0, "mem": 0}
        for kind, amount in agent.total.items():
            if kind[0] in there and resources.labels(kind).get("resource_id") == (held.resource_id):
                assert isinstance(amount, int)
                there[kind[0]] += amount
        sure = held.surely_existing
        wanted = {"cpus": round(sure.cpus * 1000), "mem": round(sure.memory_mb * 1000)}
        if any(there[what] < wanted[what] for what in wanted):
            yield f"{name} has {there} reserved, and {wanted} for sure on record"
        missing = {volume.id for volume in held.volumes} - agent.volumes.keys()
        if missing:
            yield f"{name} has volumes on record that do not exist: {sorted(missing)}"
