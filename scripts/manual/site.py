"""Three simulated hosts on which the commands of the manual work as typed.

Each host has its own mount, network and UTS namespaces, so Pathmesh uses its default paths and ports. The agents are real, multipathd is
simulated, and `ssh` and `systemctl` are the scripts in `host/`. Requires root, iproute2 and overlayfs.
"""

import os
import signal
import subprocess
from pathlib import Path

from scripts.cluster.forked import ForkServer
from scripts.cluster.nodes import PATHMESH, Node
from scripts.cluster.patience import patient
from scripts.cluster.sample import LUN_A, LUN_B, write_luns
from scripts.manual.pages import LOCAL

ADDRESSES = {"n1": "192.0.2.11", "n2": "192.0.2.12", "n3": "192.0.2.13"}
OTHER_PROMPTS = {LOCAL: "n1", "monitor": "n2", "copy": "n3"}
"""The hosts that play a workstation, a monitoring server and a spare machine."""
COMMAND_SECONDS = 150
_BOOT = Path(__file__).parent / "host" / "boot"
ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "LANG": "C.UTF-8", "TZ": "UTC"}
_FORM_CLUSTER = f"""
pathmesh init --manage --cluster demo --address {ADDRESSES["n1"]}
systemctl start pathmesh
token=$(pathmesh token create --uses 2 --role admin)
ssh n2 pathmesh join - --manage --address {ADDRESSES["n2"]} <<< "$token"
ssh n2 systemctl start pathmesh
ssh n3 pathmesh join - --manage --address {ADDRESSES["n3"]} <<< "$token"
ssh n3 systemctl start pathmesh
pathmesh defaults set polling-interval=5 no-path-retry=12 learn-window=0
pathmesh lun add {LUN_A} --alias vmpool-a
pathmesh lun add {LUN_B} --alias vmpool-b
pathmesh config rollout --wait
pathmesh config show > /run/sample.cfg
cp /etc/pathmesh/pathmesh.toml /run/sample.toml
"""
_RESET = """
if ! cmp /run/sample.toml /etc/pathmesh/pathmesh.toml; then
    cp /run/sample.toml /etc/pathmesh/pathmesh.toml
    systemctl restart pathmesh
fi
pathmesh config apply /run/sample.cfg
pathmesh overrides clear
pathmesh config rollout --wait
"""


class Site:
    """The hosts n1, n2 and n3, with Pathmesh installed and the demo's two LUNs mapped. `close` ends all their processes.

    With a `server`, which must have the environment `ENVIRONMENT`, the hosts fork their agents and most commands (`host/pathmesh`).
    """

    def __init__(self, directory: Path, server: ForkServer | None = None) -> None:
        self._directory = directory
        self._variables: dict[str, str] = {}
        self._descriptors: list[int] = []
        if server is not None:
            self._variables, descriptor = server.share()
            self._descriptors = [descriptor]
        self._hosts: dict[str, subprocess.Popen[str]] = {}
        # The switch leads the process group of the whole site. It also ends that group if the test process dies without `close`.
        script = "ip link add br0 up type bridge && echo ready && cat; kill -KILL 0"
        self._switch = subprocess.Popen(
            ["unshare", "--net", "bash", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, process_group=0
        )
        try:
            _await_line(self._switch, "ready")
            names = {"localhost": "127.0.0.1", **ADDRESSES}
            (directory / "hosts").write_text("".join(f"{address} {name}\n" for name, address in names.items()))
            for name in ADDRESSES:
                self._boot(name)
        except BaseException:
            self.close()
            raise

    def run(self, node: str, command: str) -> tuple[int, str]:
        """Run a shell command as root on a host, and return its exit status and output."""
        host = self._hosts[OTHER_PROMPTS.get(node, node)]
        result = subprocess.run(
            ["nsenter", f"--target={host.pid}", "--mount", "--net", "--uts", "bash", "-o", "pipefail", "-c", f"cd\n{command}"],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env=ENVIRONMENT | self._variables,
            pass_fds=self._descriptors,
            timeout=patient(COMMAND_SECONDS),
            process_group=self._switch.pid,
            check=False,
        )
        return result.returncode, result.stdout

    def form_cluster(self) -> None:
        """Form the cluster `demo` of three admin nodes, with the LUNs `vmpool-a` and `vmpool-b`."""
        self._run_script("n1", _FORM_CLUSTER)

    def reset(self) -> None:
        """Return to the configuration, and on n1 to the settings, that `form_cluster` left."""
        self._run_script("n1", _RESET)

    def close(self) -> None:
        """End all processes. The namespaces and the hosts' files disappear with them."""
        os.killpg(self._switch.pid, signal.SIGKILL)
        for process in (self._switch, *self._hosts.values()):
            process.communicate()

    def _boot(self, name: str) -> None:
        (self._directory / name).mkdir()
        write_luns(Node(name, self._directory / name, (0, 0, 0)))
        command = ["unshare", "--mount", "--net", "--uts", str(_BOOT), name, str(self._directory), str(PATHMESH)]
        host = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=ENVIRONMENT, process_group=self._switch.pid)
        self._hosts[name] = host
        _await_line(host, "booted")
        # Like an iSCSI host, each host has a second address, so `init` and `join` cannot choose one without asking.
        script = f"""
            ip link add eth0 type veth peer name {name} netns {self._switch.pid}
            nsenter --target {self._switch.pid} --net ip link set {name} master br0 up
            ip address add {ADDRESSES[name]}/24 dev eth0
            ip address add {ADDRESSES[name].replace("192.0.2", "10.0.1")}/24 dev eth0
            ip link set eth0 up
            systemctl start multipathd
        """
        self._run_script(name, script)

    def _run_script(self, node: str, script: str) -> None:
        status, output = self.run(node, f"set -ex\n{script}")
        if status:
            raise AssertionError(f"{node}: exit status {status}:\n{output}")


def _await_line(process: "subprocess.Popen[str]", line: str) -> None:
    assert process.stdout is not None
    if process.stdout.readline().strip() != line:
        raise AssertionError(f"{process.args!r} failed")
