"""Gives an agent the CSI server that `mesos-agent` has and `local::launch` lacks.

The isolator volume/csi does not start without one. It gets no token for the agent's API, so it is
for plugins that run by themselves: those with `endpoints` in their configuration.
"""

import ctypes
import os
from typing import Final

from holdfast_playground.libmesos import STRING, LibMesos, Pointer

CONFIG_DIR: Final = "MESOS_CSI_PLUGIN_CONFIG_DIR"

_SLAVE: Final = "_ZN5mesos8internal5slave"
_CREATE_SERVER: Final = (
    f"{_SLAVE}9CSIServer6createERKNS1_5FlagsERKN7process4http3URLEPNS_15SecretGeneratorEPNS_14"
    "SecretResolverE"
)
_CREATE_CONTAINERIZER: Final = (
    f"{_SLAVE}13Containerizer6createERKNS1_5FlagsEbPNS1_7FetcherEPNS1_16GarbageCollectorEPNS_14"
    "SecretResolverEPNS1_16VolumeGidManagerEPNS0_20PendingFutureTrackerEPNS1_9CSIServerE"
)
_CONSTRUCT_AGENT: Final = (
    f"{_SLAVE}5SlaveC1ERK{STRING}RKNS1_5FlagsEPNS_6master8detector14MasterDetectorEPNS1_13"
    "ContainerizerEPNS0_5FilesEPNS1_16GarbageCollectorEPNS1_23TaskStatusUpdateManagerEPNS_5slave17"
    "ResourceEstimatorEPNSQ_13QoSControllerEPNS_15SecretGeneratorEPNS1_16VolumeGidManagerEPNS0_20"
    "PendingFutureTrackerEON7process5OwnedINS1_9CSIServerEEERK6OptionINS11_7network8internal6Socket"
    "INS17_4unix7AddressEEEERKS16_IPNS_10AuthorizerEE"
)
_VALUE: Final = 8
"""The offset of the T in a Try<T>. Before it is its state, which is 0 if it has one."""


def add_csi_server(mesos: LibMesos, api_url: str) -> None:
    """Have the coming agent, whose API is at that URL, and its containerizer share a server."""
    created = mesos.room()  # Try<Owned<CSIServer>>

    def for_containerizer(arguments: list[int]) -> list[int]:
        flags, secret_resolver, url = arguments[1], arguments[5], mesos.room()
        parse = f"_ZN7process4http3URL5parseERK{STRING}"
        mesos.call(parse, Pointer(url), Pointer(mesos.string(api_url)))
        given = (created, flags, url + _VALUE, None, secret_resolver)
        mesos.call(_CREATE_SERVER, *map(Pointer, given))
        if ctypes.c_int32.from_address(created).value != 0:
            os.write(2, f"No CSI server: check the folder in {CONFIG_DIR}\n".encode())
            os._exit(1)
        # An Owned<T> points to a block that begins with the address of its T.
        return [*arguments[:-1], mesos.word(mesos.word(created + _VALUE))]

    def for_agent(arguments: list[int]) -> list[int]:
        return [*arguments[:13], created + _VALUE, *arguments[14:]]

    mesos.change_next_call(_CREATE_CONTAINERIZER, 9, for_containerizer)
    mesos.change_next_call(_CONSTRUCT_AGENT, 16, for_agent)
