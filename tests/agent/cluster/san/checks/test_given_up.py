"""The warning that the kernel gives up NVMe paths during work on the SAN."""

import pytest

from agent.cluster.san.checks.given_up import give_up_warnings
from agent.cluster.san.parts import Link
from agent.cluster.san.ports import path_ends
from apply.cells.audit.boot import UNLIMITED
from apply.cells.connections import ConnectionFacts, ReachedPort

TCP, OTHER = "nvme:tcp:10.0.1.5>10.0.1.10:4420", "nvme:tcp:10.0.2.5>10.0.2.10:4420"
FC = "nvme:fc:nn-0x20000090fa000001:pn-0x10000090fa000001>nn-0x5200000000000001:pn-0x5200000000000002"


@pytest.mark.parametrize(("path", "seconds", "expected"), [(TCP, 90, ["after 90 s"]), (TCP, UNLIMITED, []), (FC, 90, [])])
def test_only_a_path_over_ip_is_given_up_and_after_the_time_of_its_own_port(path, seconds, expected):
    link = Link("n1", *path_ends(path))
    ports = [ReachedPort(path_ends(OTHER)[1], [], loss_seconds=30), ReachedPort(link.array_port, [], loss_seconds=seconds)]
    assert [warning.partition(" (")[0] for warning in give_up_warnings([link], {"n1": ConnectionFacts(ports)}, 1)] == expected
