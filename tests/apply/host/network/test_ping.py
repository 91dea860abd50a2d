"""Real pings, over the loopback interface of a new network namespace."""

import subprocess
import sys
from pathlib import Path

import pytest

IN_NAMESPACE = ("unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo mtu 9000 up && exec "$@"', "sh")
PROGRAM = """
import asyncio, errno, sys
from apply.host.network.ping import PingTarget, ping_rounds

async def main(address):
    for size in (8999, 9000, 9001):
        try:
            print(*[answered.large async for answered in ping_rounds(PingTarget(address, address, "lo", size), 1)])
        except OSError as error:
            print(errno.errorcode[error.errno])

asyncio.run(main(sys.argv[1]))
"""


@pytest.mark.parametrize("address", ["127.0.0.1", "::1"])
def test_the_large_ping_has_exactly_the_given_size_and_is_not_fragmented(address):
    if subprocess.run([*IN_NAMESPACE, "ip", "route", "get", address], capture_output=True, check=False).returncode:
        pytest.skip("cannot create a network namespace with this address")
    output = subprocess.check_output([*IN_NAMESPACE, sys.executable, "-c", PROGRAM, address], cwd=Path(__file__).parents[4], text=True)
    assert output.split() == ["True", "True", "EMSGSIZE"]
