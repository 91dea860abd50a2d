"""The probes of the tests of `nvmeof` storages in guests."""

import re
import shlex

from apply.options.portals import DEFAULT_WAIT_SECONDS
from scripts.cluster.nodes import wait_for
from scripts.manual.pages import ROOT

SECONDS = 180
_LIST = "for c in /sys/class/nvme/*; do echo $c $(cd $c && cat address state ctrl_loss_tmo fast_io_fail_tmo); done"


def controllers(node):
    """Return the name, the state and both timeouts of each controller, by its address."""
    rows = re.findall(r"(?m)^\S+/(\w+) traddr=([^,]+)\S* (\w+) (\w+) (\w+)$", node.guest.run(_LIST).out)
    assert len({row[1] for row in rows}) == len(rows), f"a portal has two controllers: {rows}"
    return {address: (name, *values) for name, address, *values in rows}


def wait_controllers(node, states, seconds=DEFAULT_WAIT_SECONDS):
    """Wait until the host has exactly these controllers. They must never give up, and let I/O wait for so many seconds."""
    expected = {address: (state, "off", str(seconds)) for address, state in states.items()}
    try:
        wait_for(f"{node.name} has {expected}", lambda: {key: row[1:] for key, row in controllers(node).items()} == expected, SECONDS, 1)
    finally:
        print(node.name, controllers(node))


def wait_status(node, *codes):
    """Wait until the warnings and errors of the status have exactly these codes, and return them. Without any, it must be healthy."""
    problems = []

    def is_reached():
        status = node.get("/v1/status")
        problems[:] = [problem for problem in status["problems"] if problem["severity"] != "info"]
        return {problem["code"] for problem in problems} == set(codes) and (codes or status["cluster_state"] == "healthy")

    try:
        wait_for(f"the status has {codes}", is_reached, SECONDS, 2)
    finally:
        print([problem["code"] for problem in problems], node.run("status", check=False).out)
    return problems


def guide_commands():
    """Return the commands in the guide's blocks of shell, which need a real host."""
    blocks = re.findall(r"(?ms)^```sh\n(.*?)^```$", (ROOT / "docs/how-to/nvme.md").read_text())
    return [shlex.join(shlex.split(line)) for block in blocks for line in block.replace("\\\n", " ").splitlines()]
