"""Route lookups in the running kernel."""

import pytest

from apply.host.kernel.iscsi import Connection
from apply.host.network.routes import outgoing_interface


@pytest.mark.parametrize(
    ("source", "device", "expected"),
    [("127.0.0.1", "", "lo"), ("127.0.0.1", "lo", "lo"), ("127.0.0.1", "missing0", ""), ("224.0.0.1", "", "")],
)
def test_the_route_depends_on_the_source_and_the_bound_device(source: str, device: str, expected: str) -> None:
    assert outgoing_interface(Connection("127.0.0.2", 3260, source, 40000, device)) == expected
