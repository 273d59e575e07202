"""A job of ./test, the rule for jobs that run side by side, and the result of a job."""

from dataclasses import dataclass
from enum import Enum, auto


class Mode(Enum):
    """How a job shares the CPUs."""

    #: It computes at the lowest priority. It must not depend on the wall clock, because it may stand still for minutes.
    IDLE = auto()
    #: It runs at normal priority beside others.
    SHARED = auto()
    #: It starts many processes itself, so only jobs of low priority run beside it.
    WIDE = auto()
    #: It measures time, so no job runs beside it.
    ALONE = auto()


@dataclass(frozen=True)
class Job:
    name: str
    command: tuple[str, ...]
    mode: Mode = Mode.SHARED
    #: The jobs that must have passed before this one starts.
    after: tuple[str, ...] = ()
    #: The resources that only one job may use at a time.
    locks: tuple[str, ...] = ()
    #: A regular expression. The summary shows the last line of the output that matches it.
    closing: str = "rror:"
    #: CPU time for a job of low priority, and wall time for the others.
    budget_seconds: float | None = None

    def can_run_beside(self, other: "Job") -> bool:
        modes = (self.mode, other.mode)
        if Mode.ALONE in modes or set(self.locks) & set(other.locks):
            return False
        return Mode.WIDE not in modes or Mode.IDLE in modes


@dataclass(frozen=True)
class Result:
    job: Job
    has_passed: bool
    output: str
    #: Counted from the start of the first job.
    start_seconds: float
    wall_seconds: float
    #: Includes each descendant whose parent has waited for it.
    cpu_seconds: float

    @property
    def budgeted_seconds(self) -> float:
        return self.cpu_seconds if self.job.mode is Mode.IDLE else self.wall_seconds

    @property
    def exceeds_budget(self) -> bool:
        return self.job.budget_seconds is not None and self.budgeted_seconds > self.job.budget_seconds
