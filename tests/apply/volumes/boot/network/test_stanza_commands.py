"""A stanza's command counts only if it is a plain call of `ip` that would succeed."""

import pytest

from apply.volumes.boot.network.commands import Commands
from apply.volumes.boot.network.plan import PlannedLink

ROUTE = "ip route add 10.9.0.0/24 via 10.0.1.1"


def after(*lines, stops_at_failure=True):
    link = PlannedLink()
    commands = Commands("eth1", link, {"eth1", "eth2"}, stops_at_failure=stops_at_failure)
    for line in ("ip addr add 10.0.1.11/255.255.255.0 broadcast 10.0.1.255 dev eth1 label eth1", *lines):
        commands.add(line)
    return link


@pytest.mark.parametrize(
    ("command", "adds"),
    [
        (ROUTE, True),
        (f"/sbin/{ROUTE} dev $IFACE metric 5 || true", True),
        ("ip route add default via 10.0.7.1 dev eth1 onlink", True),
        ("ip route add 10.9.0.0/24 via 10.0.7.1", False),
        ("ip route add 10.9.0.1/24 via 10.0.1.1", False),
        ("ip route add 10.9.0.0/24 10.0.1.1", False),
        ("ip route add 10.9.0.0/24 via", False),
        (f"{ROUTE} dev eth2", False),
        (f"{ROUTE} metric high", False),
        (f"test -e /run/x && {ROUTE}", False),
        (f"{ROUTE} '", False),
    ],
)
def test_a_route(command, adds):
    assert bool(after(command).routes) == adds


@pytest.mark.parametrize(
    ("earlier", "stops_at_failure", "is_doubted"),
    [
        ("ethtool -K eth1 tso off", True, True),
        ("ip link set eth9 up", True, True),
        ("ethtool -K eth1 tso off", False, False),
        ("ethtool -K eth1 tso off 2>/dev/null || true", True, False),
        ("ip link set eth2 mtu 9000", True, False),
    ],
)
def test_a_command_that_may_fail_puts_the_later_ones_in_doubt(earlier, stops_at_failure, is_doubted):
    link = after(earlier, ROUTE, stops_at_failure=stops_at_failure)
    assert (bool(link.routes[0].doubt), link.doubt) == (is_doubted, "")


def test_a_command_that_removes_something_is_a_doubt():
    assert after("ip addr flush dev eth1", stops_at_failure=False).doubt


@pytest.mark.parametrize(
    "command",
    [
        "ip link set eth1 mtu jumbo",
        "ip link set eth1 address 02:00",
        "ip link set eth1 alias $(hostname)",
        "ip addr add 10.0.2.11/24 dev eth2",
        "ip addr add 10.0.1.11/24 dev eth1",
        "ip route add 10.9.0.0/24",
        "ip route add via 10.0.1.1",
        "echo link set eth1 up",
        "ip",
    ],
)
def test_a_command_that_is_not_known_to_succeed(command):
    assert after(command, ROUTE).routes[-1].doubt


def test_shell_syntax_can_hide_another_program():
    assert after("ethtool -K eth1 tso off; /opt/tune").may_add and not after("ethtool -K eth1 tso off").may_add
