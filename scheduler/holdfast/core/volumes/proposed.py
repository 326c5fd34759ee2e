"""A volume that is to grow once an operator agrees."""

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class ProposedGrowth:
    """A volume of a pod instance that is to grow to `size_mb` once an operator agrees."""

    pod: str
    path: str
    size_mb: int
    why: str
    since: float = field(default=0.0, compare=False)

    @property
    def command(self) -> str:
        """What an operator types to agree."""
        return f"volumes grow {self.pod} {self.size_mb} --path {self.path}"

    def __str__(self) -> str:
        return f"{self.why}. To let it grow to {self.size_mb} MB, type `holdfast {self.command}`"
