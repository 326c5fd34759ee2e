"""The implementation of the package `pymesos`, for frameworks that use its interface.

The same classes, calls and callbacks as pymesos, on Holdfast's own connection.
docs/reference/pymesos.md lists the differences.
"""

from holdfast.pymesos.data import decode_data, encode_data
from holdfast.pymesos.executor import MesosExecutorDriver
from holdfast.pymesos.interface import Executor, Scheduler
from holdfast.pymesos.scheduler import MesosSchedulerDriver

__all__ = [
    "Executor",
    "MesosExecutorDriver",
    "MesosSchedulerDriver",
    "Scheduler",
    "decode_data",
    "encode_data",
]
