"""Decides which host has the original if several have one reservation, as after cloning."""

from collections import defaultdict
from dataclasses import replace

from holdfast.core.placement.owner import RESOURCE_ID
from holdfast.rebuild.choices import CannotRebuild
from holdfast.rebuild.cluster import SeenAgent
from holdfast.rebuild.instances import Instance


def without_duplicates(instances: dict[str, Instance]) -> dict[str, Instance]:
    """Return the instances with each reservation on one host only. Raises CannotRebuild.

    The lost records had the host. A running executor replaces them as the evidence: its agent is
    the original of all that it shares with other agents. The scheduler reports the duplicates.
    """
    agents: dict[str, SeenAgent] = {}
    holders: dict[str, set[str]] = defaultdict(set)
    for instance in instances.values():
        for agent, resource in instance.reserved:
            agents[agent.id] = agent
            holders[resource.labels[RESOURCE_ID]].add(agent.id)
    shared = {id_: agent_ids for id_, agent_ids in holders.items() if len(agent_ids) > 1}
    if not shared:
        return instances

    in_use_on: dict[str, str] = {
        resource_id: executor.agent_id
        for instance in instances.values()
        for executor in instance.executors
        for resource_id in executor.reservations & shared.keys()
    }
    for instance in instances.values():
        held = {(each.agent_id, id_) for each in instance.executors for id_ in each.volumes}
        for agent, resource in instance.reserved:
            if (agent.id, resource.persistence_id) in held:
                in_use_on[resource.labels[RESOURCE_ID]] = agent.id

    original: dict[str, str] = {}
    for resource_id, agent_ids in shared.items():
        if resource_id in in_use_on:
            original[resource_id] = in_use_on[resource_id]
            continue
        users = {agent for id_, agent in in_use_on.items() if shared.get(id_) == agent_ids}
        if len(users) != 1:
            hosts = sorted(f"{agents[id_].hostname} ({agents[id_].ip})" for id_ in agent_ids)
            raise CannotRebuild(
                f"{' and '.join(hosts)} have the same reservations, so one machine is a clone with"
                " older data, and Mesos does not tell which. Stop the agent on the clone, wait"
                " until the master has removed it, and try again"
            )
        (original[resource_id],) = users

    return {
        name: replace(
            instance,
            reserved=[
                (agent, resource)
                for agent, resource in instance.reserved
                if original.get(resource.labels[RESOURCE_ID], agent.id) == agent.id
            ],
        )
        for name, instance in instances.items()
    }
