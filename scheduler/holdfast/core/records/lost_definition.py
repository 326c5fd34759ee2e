"""Recognizes the placeholder for a definition that was lost together with the records.

If the records in ZooKeeper are lost, the option `--rebuild` makes them again from the running tasks
and from an svc.yml that the operator supplies. An instance may have been launched with another
version of svc.yml, which is lost. The records then get a marked copy of the supplied svc.yml in
place of that version.

The supplied file may name an older version of the server than the one that wrote the data. So no
server starts from the placeholder until an operator resumes the deploy plan.
"""

from holdfast.service.model import PodSpec

LOST_DEFINITION_VARIABLE = "HOLDFAST_REBUILT"
"""The environment variable that marks the servers in a placeholder. It also makes the placeholder
differ from the supplied svc.yml, so that the deploy plan updates the instance."""

UNCONFIRMED_DEFINITION_MESSAGE = (
    "the svc.yml of `--rebuild` may not be the one that ran, so restarts and scheduled backups"
    " wait. Check its versions and settings, correct them with `holdfast update start`, and then"
    " type `holdfast plan resume deploy`"
)
"""The message for operators while work waits for their confirmation."""


def is_lost_definition(spec: PodSpec) -> bool:
    """Return whether the pod's definition is only the placeholder for a lost definition."""
    return any(LOST_DEFINITION_VARIABLE in task.env for task in spec.tasks)
