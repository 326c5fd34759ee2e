import socket

import pytest

from holdfast_executor import port_users


@pytest.mark.parametrize(
    ("address", "told"),
    [("127.0.0.1", True), ("127.0.0.2", False), ("::1", True), ("agent-1.example", True)],
)
def test_a_port_counts_as_used_at_the_address_of_the_task(address: str, told: bool) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        assert (f"port {port} is used by" in port_users.used((port,), address)) is told


@pytest.mark.parametrize("address", ["127.0.0.2", "0.0.0.0", "::1"])
def test_it_tells_where_its_programs_listen(address, monkeypatch):
    monkeypatch.setattr(port_users, "MOST_SHOWN", 10_000)  # servers of other tests are listed, too
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.create_server((address, 0), family=family) as server:
        shown = f"[{address}]" if ":" in address else address
        assert f"{shown}:{server.getsockname()[1]}" in port_users.listening()
