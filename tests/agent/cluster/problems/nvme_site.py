"""Two complete agents in virtual time, whose hosts reach one NVMe/TCP subsystem through the controllers CT0 and CT1."""

import contextlib
import json
import shutil
from unittest.mock import patch

from agent.features.alerts.destinations import Destination
from tests.agent.cluster.san.setups.nodes import virtual_nodes

NQN = "nqn.2001-05.com.example:shelf"
ADDRESSES = {"CT0": "10.0.1.200", "CT1": "10.0.2.200"}
CONNECTING, GIVEN_UP = "connecting", "given-up"
"""The states of a controller. Any other text is the ANA state of all its namespaces, and a tuple has one for each."""


def wwid(nsid):
    return f"eui.{nsid:016x}"


class NvmeSite:
    """The hosts and their agents. `alerts` has each message that was sent."""

    def __init__(self, cluster, namespaces):
        self.cluster, self.n1, self.alerts = cluster, cluster.nodes[0], []
        self.nsids = list(range(1, namespaces + 1))
        self._states = {(node.name, name): "optimized" for node in cluster.nodes for name in ADDRESSES}
        self.hidden = set()
        """The nodes and NSIDs to which the array does not present a namespace. A third item limits that to a controller."""
        self.outdated = set()
        """The nodes and controllers whose paths have half the size of their namespaces."""
        self._ana = {}
        for number, node in enumerate(cluster.nodes, 1):
            ports = (
                f'[[host_port]]\naddress = "10.0.{net}.{number}"\ninterface = "eth{net}"\npci = "0000:0{net}:00.0"\n' for net in (1, 2)
            )
            node.luns.write_text("".join(ports))

    async def deliver(self, message, *_):
        self.alerts.append(message)

    def set(self, seconds=30, nodes=("n1", "n2"), **states):
        """Change the controllers, as a kernel event announces it. Return the codes of the warnings and errors in the next seconds."""
        self._states |= {(node, name): state for node in nodes for name, state in states.items()}
        self.write()
        self.cluster.poll()
        codes = set()
        for _ in range(0, seconds, 10):
            self.cluster.wait(10)
            codes.update(problem["code"] for problem in self.problems() if problem["severity"] != "info")
        return codes

    def write(self):
        """Write the hosts' files. As in the kernel, a namespace has a device as long as any controller has a path to it."""
        for number, node in enumerate(self.cluster.nodes, 1):
            sysfs = node.luns.parent / "multipathd.sock.host/sys"
            top, files = "class/nvme-subsystem/nvme-subsys0", {"subsysnqn": NQN, "model": "Shelf", "serial": "S1"}
            for index, name in enumerate(ADDRESSES):
                files |= {f"nvme{index}/{file}": text for file, text in self._controller(node.name, number, index, name).items()}
            for nsid in {int(name.split("/")[1].rpartition("n")[2]) for name in files if name.endswith("ana_state")}:
                files |= {f"nvme0n{nsid}/nsid": nsid, f"nvme0n{nsid}/wwid": wwid(nsid), f"nvme0n{nsid}/size": 2**21}
            for directory in (top, "class/nvme"):
                shutil.rmtree(sysfs / directory, ignore_errors=True)
            for name, text in files.items():
                (sysfs / top / name).parent.mkdir(parents=True, exist_ok=True)
                (sysfs / top / name).write_text(f"{text}\n")
            (sysfs / "class/nvme").mkdir()
            for controller in (sysfs / top).glob("nvme?"):
                (sysfs / "class/nvme" / controller.name).symlink_to(controller)

    def _controller(self, node, number, index, name):
        state = self._states[node, name]
        if state == GIVEN_UP:
            return {}
        is_live = state != CONNECTING
        if is_live:  # otherwise the kernel keeps the last ANA states
            nsids = [nsid for nsid in self.nsids if self.hidden.isdisjoint([(node, nsid), (node, nsid, name)])]
            self._ana[node, name] = {nsid: state if isinstance(state, str) else state[nsid - 1] for nsid in nsids}
        address = f"traddr={ADDRESSES[name]},trsvcid=4420" + (f",src_addr=10.0.{index + 1}.{number}" if is_live else "")
        files = {"transport": "tcp", "address": address, "state": "live" if is_live else state, "subsysnqn": NQN}
        files |= {"hostnqn": f"nqn.2001-05.com.example:{node}", "ctrl_loss_tmo": 600, "reconnect_delay": 10}
        files |= {f"nvme0c{index}n{nsid}/size": 2**20 if (node, name) in self.outdated else 2**21 for nsid in self._ana[node, name]}
        return files | {f"nvme0c{index}n{nsid}/ana_state": ana for nsid, ana in self._ana[node, name].items()}

    def problems(self):
        return self.n1.get("/v1/status")["problems"]

    def json(self, *words):
        return json.loads(self.n1.run(*words, "-o", "json", check=False).stdout)

    def may_stop(self, part, *options):
        return self.json("san", "ok-to-stop", part, *options)


@contextlib.contextmanager
def running_nvme_site(namespaces=2, **states):
    """Yield a site whose nodes have learned their paths."""
    with virtual_nodes(2, {"multipath": {"mode": "monitor"}, "alerts": {"program": "/bin/true"}}) as cluster:
        site = NvmeSite(cluster, namespaces)
        site.set(0, **states)
        inbox = patch("agent.features.alerts.loop.configured_destinations", lambda *_: [Destination("inbox", "inbox", site.deliver)])
        with inbox, cluster.running():
            cluster.run("defaults", "set", "learn-window=0")
            cluster.wait(20)
            for name, address in ADDRESSES.items():
                cluster.run("san", "label", f"{address}:4420", "--controller", name)
            cluster.wait(70)
            yield site
