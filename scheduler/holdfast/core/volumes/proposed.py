"""A proposal to grow a volume, which waits for an operator's approval.

A `grow` rule in svc.yml enlarges a volume that is nearly full. With `approve: true` the rule only
makes this proposal, and the operator is shown the command that carries it out.
"""

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class ProposedGrowth:
    """The new size that a `grow` rule has computed for one volume."""

    pod: str
    """The name of the instance that has the volume."""
    path: str
    """The volume's path in svc.yml."""
    size_mb: int
    """The proposed size."""
    why: str
    """A sentence that says how full the volume is."""
    since: float = field(default=0.0, compare=False)
    """When growth was first proposed for this volume, in seconds since the epoch."""

    @property
    def command(self) -> str:
        """The command that approves the proposal, without the leading `holdfast`."""
        return f"volumes grow {self.pod} {self.size_mb} --path {self.path}"

    def __str__(self) -> str:
        return f"{self.why}. To let it grow to {self.size_mb} MB, type `holdfast {self.command}`"
