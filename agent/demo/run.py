"""The life cycle of a demo: start the nodes, print what to try, and stop every process at the end."""

import ctypes
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from agent.base.demo_agent import DEMO_AGENT_VARIABLE
from agent.base.settings.schema import STANDALONE_FILE
from agent.cli.terminal.streams import flush_or_stop
from agent.demo.control import listening, serve_until_stopped
from agent.demo.nodes import Cluster, Launcher, Node
from agent.demo.ports import free_ports
from agent.demo.sample import add_luns, add_nvme_storages, label_ports
from agent.demo.san import SimulatedSan
from agent.demo.setups.catalogue import SAS_PORTS_PER_CONTROLLER, SETUPS
from agent.demo.stop_signals import is_stop_requested
from store.shell import shell_command

MAX_NODES = 32
_PR_SET_PDEATHSIG = 1
_AGENT_VARIABLES = ("PATHMESH_", "NOTIFY_SOCKET", "RUNTIME_DIRECTORY")
"""The prefixes of the environment variables that are meant for a real agent."""
_SETTINGS = {"multipath": {"flap_failures": 10}}
"""People fail the same parts again and again in a demo. By default, the third time would leave them flapping for ten minutes."""
_prctl = ctypes.CDLL(None).prctl


def end_with(parent: int) -> None:
    """Make the kernel end this child even if its parent is killed (prctl(2)). Exit if the parent has died since the fork."""
    _prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
    if os.getppid() != parent:
        os._exit(1)


def invalid_option(setup: str, nodes: int) -> str:
    """Return the error in the options --san and --nodes, or an empty string."""
    if setup and setup not in SETUPS:
        return f"--san: unknown setup {setup!r}. Use one of these: {', '.join(SETUPS)}"
    max_nodes = SAS_PORTS_PER_CONTROLLER if setup == "direct-sas" else MAX_NODES
    return "" if 1 <= nodes <= max_nodes else f"--nodes must be between 1 and {max_nodes}"


def run_demo(directory: Path, nodes: int, setup: str, program: tuple[str, ...]) -> None:
    """Run the demo until a signal ends it. `program` is the command line that runs pathmesh. Raises NotReached or OSError."""
    san = SimulatedSan(directory, nodes, guests=True, iops=50, setup=setup)
    cluster = prepare_cluster(san, program)
    with until_interrupted(cluster):
        cluster.start(progress=_show_step)
        _show_step(f"adding {san.luns} LUNs")
        add_nvme_storages(cluster.nodes[0].run, san)
        add_luns(cluster, san)
        _show_step("labelling the ports")
        label_ports(cluster, san)
        with listening(directory) as listener:
            announce(cluster, _setup_hints(san) if setup else _SAMPLE_HINTS)
            serve_until_stopped(listener, cluster)


def _show_step(step: str) -> None:
    print(f"  {step}", file=sys.stderr, flush=True)


def prepare_cluster(san: SimulatedSan, program: tuple[str, ...]) -> Cluster:
    """Write the files of all nodes."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith(_AGENT_VARIABLES)}
    environment[DEMO_AGENT_VARIABLE] = "1"
    launcher = Launcher(program, environment, partial(end_with, os.getpid()))
    nodes = []
    for name in san.node_names:
        listen, join, web = free_ports(3)
        node = Node(name, san.directory / name, (listen, listen, join), _SETTINGS, web_port=web, launcher=launcher)
        node.prepare()
        node.host_root.mkdir()
        (node.host_root / STANDALONE_FILE).touch()
        nodes.append(node)
    san.write()
    san.write_device_table()
    return Cluster(nodes)


@contextmanager
def until_interrupted(cluster: Cluster) -> Iterator[None]:
    """Leave the block after a stop signal, and always stop the cluster. The caller must have called `record_stop_signals`."""
    try:
        print(f"starting the demo in {cluster.nodes[0].directory.parent.resolve()} …", file=sys.stderr, flush=True)
        yield
    except (KeyboardInterrupt, Exception):
        # A terminal signals the children too, so a step can fail before the demo checks for the signal.
        if not is_stop_requested():
            raise
    finally:
        cluster.stop()


def announce(cluster: Cluster, hints: str) -> None:
    """Print the address of the web page and the commands to try."""
    link = cluster.nodes[0].run("web-login", "--quiet").stdout.strip()
    print(f"\nOpen the web page with this one-time link:\n  {link}\n\nTry these commands in another terminal:\n{hints}")
    print("\nThe demo is running. Ctrl-C ends it.")
    flush_or_stop()


_SAMPLE_HINTS = """\
  pathmesh demo on n1 lun set vm-01 no-path-retry=18
  pathmesh --demo config rollout --wait # which nodes have applied it
  pathmesh --demo matrix                # every LUN on every node
  pathmesh demo fail CT0.FC0            # an array port; or CT0, A, n1-hba0
  pathmesh --demo status                # shows the cause
  pathmesh --demo san ok-to-stop CT1    # paths count after a minute
  pathmesh demo restore
  pathmesh --demo web-login             # prints another link"""


def _setup_hints(san: SimulatedSan) -> str:
    """Return commands to try, and the wiring that an admin would look up on the array."""
    wiring = san.wiring
    lines = [
        "  pathmesh --demo audit",
        f"  {shell_command('pathmesh', '--demo', 'san', 'ok-to-stop', san.array_ports[0].address)}    # paths count after a minute",
        f"  {shell_command('pathmesh', 'demo', 'fail', wiring.controllers[0])}",
        "  pathmesh --demo status",
        "  pathmesh demo restore",
        "\nThe true wiring, with the names that `pathmesh demo fail` accepts:",
    ]
    for port in san.array_ports:
        facts = {
            "array": wiring.array_of(port.owner),
            "controller": port.owner,
            "fabric": port.fabric,
            "cabled to": port.cabled_to,
            "physical port": port.physical,
            "moves to": port.moves_to,
        }
        lines.append(f"  {port.name}  {port.address}  " + ", ".join(f"{fact} {value}" for fact, value in facts.items() if value))
    lines.append(f"  Host ports of n1: {', '.join(port.name for port in san.host_ports('n1'))}")
    return "\n".join(lines)
