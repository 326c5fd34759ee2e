"""HTTPS connections that a master or agent with the default TLS settings accepts."""

from typing import Any

from requests.adapters import HTTPAdapter
from urllib3.connection import HTTPSConnection
from urllib3.connectionpool import HTTPConnectionPool, HTTPSConnectionPool
from urllib3.util.ssl_ import create_urllib3_context, resolve_cert_reqs

from holdfast_executor.contract.ciphers import with_mesos_ciphers


class MesosTlsConnection(HTTPSConnection):
    """A connection that also offers Mesos' default ciphers. urllib3 loads the certificates."""

    def connect(self) -> None:
        context = create_urllib3_context(cert_reqs=resolve_cert_reqs(self.cert_reqs))
        self.ssl_context = with_mesos_ciphers(context)
        super().connect()


class _MesosTlsPool(HTTPSConnectionPool):
    ConnectionCls = MesosTlsConnection


class MesosAdapter(HTTPAdapter):
    """Makes a session of `requests` use these connections."""

    def init_poolmanager(self, *args: Any, **kwargs: Any) -> None:
        super().init_poolmanager(*args, **kwargs)
        pools = {"http": HTTPConnectionPool, "https": _MesosTlsPool}
        self.poolmanager.pool_classes_by_scheme = pools
