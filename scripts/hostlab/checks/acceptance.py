"""The acceptance scenario on three lab guests with real LUNs. A file system mounted on one LUN must survive every step."""

import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from scripts.cluster.acceptance import AcceptanceScenario
from scripts.hostlab.lab import running
from scripts.hostlab.network import Net
from scripts.hostlab.node import CONF_DIR, Node, each, make_cluster
from scripts.hostlab.san import lun

LUN_COUNT = 3
MOUNT = "/mnt/san"
PROGRAM = "/usr/sbin/multipathd"


class MountedVolume:
    """A volume group on LUN A with a mounted file system, in every guest. Each check writes a file and reads back all files."""

    def __init__(self, wwid: str) -> None:
        self._wwid = wwid
        self._written: list[str] = []

    def create(self, node: Node) -> None:
        """Wait for the map, then create the volume and mount it."""
        device = node.disk(self._wwid)
        node.guest.run(f"pvcreate -q {device} && vgcreate -q vg_san {device}")
        node.guest.run("lvcreate -q -y -W y -n data -l 100%FREE vg_san && mkfs.ext4 -q /dev/vg_san/data")
        node.guest.run(f"mkdir -p {MOUNT} && mount /dev/vg_san/data {MOUNT}")

    def check(self, nodes: list[Node], moment: str) -> None:
        """Verify that it is still the same file system, that writes reach the disk, and that all data is readable."""
        text = f"{moment}\n"
        self._written.append(text)
        number = len(self._written)

        def use(node: Node) -> None:
            node.guest.run(f"cat > {MOUNT}/{number} && sync -f {MOUNT}/{number} && echo 3 > /proc/sys/vm/drop_caches", stdin=text.encode())
            read = node.guest.run("".join(f"cat {MOUNT}/{n + 1};" for n in range(number))).out
            assert read == "".join(self._written), f"{node.name}: {moment}: the file system holds {read!r}"
            mounted = node.guest.run(f"findmnt -n -o FSTYPE,OPTIONS {MOUNT}").out.split()
            assert mounted[0] == "ext4" and mounted[1].startswith("rw"), f"{node.name}: {moment}: {mounted}"
            below = node.guest.run("dmsetup deps -o devname vg_san-data").out
            name = node.guest.run(f"dmsetup info -c --noheadings -o name -u mpath-{self._wwid}").out.strip()
            assert f"({name})" in below, f"{node.name}: {moment}: the volume is not on the map {name}: {below}"

        each(nodes, use)

    def release(self, node: Node) -> None:
        """Unmount the file system and deactivate the volume group, so that the LUN is unused."""
        node.guest.run(f"umount {MOUNT} && vgchange -q -an vg_san && udevadm settle")


class LabScenario(AcceptanceScenario[Node]):
    """The ten steps, with faults injected in the kernel and partitions made in the neighbour tables."""

    lun_a, lun_b, hand_made = lun(1), lun(2), lun(3)
    patience = 90.0  # A host that waits for a LUN to be released checks once a minute.
    pause = 0.2

    def __init__(self, nodes: list[Node]) -> None:
        super().__init__(nodes)
        self._volume = MountedVolume(self.lun_a)
        self._blocked_addresses: list[tuple[Node, str]] = []
        self._failed_device = ""

    def run(self, node: Node, *words: str, status: int = 0) -> str:
        result = node.run(*words, check=False)
        assert result.code == status, f"{node.name}: pathmesh {' '.join(words)}: exit {result.code}, not {status}: {result.err}"
        return result.out

    def allow_by_hand(self, node: Node, wwid: str) -> None:
        node.allow_by_hand(wwid)

    def allowed(self, node: Node) -> set[str]:
        return node.allowed()

    def drop_in(self, node: Node, name: str) -> str | None:
        try:
            return node.guest.read(f"{CONF_DIR}/{name}")
        except FileNotFoundError:
            return None

    def fail_path(self, node: Node) -> None:
        self._failed_device = node.san.paths(self.lun_a)[0].device
        node.san.offline(self._failed_device)

    def mend_path(self, node: Node) -> None:
        node.san.online(self._failed_device)

    def remove_path(self, node: Node) -> None:
        node.san.delete(node.san.paths(self.lun_b)[1].device)

    def return_path(self, node: Node) -> None:
        node.san.rescan()

    def remove_tools(self, node: Node) -> None:
        node.guest.run(f"mv {PROGRAM} {PROGRAM}.away && kill $(pidof multipathd) && while pidof multipathd; do sleep 0.1; done")

    def return_tools(self, node: Node) -> None:
        node.guest.run(f"mv {PROGRAM}.away {PROGRAM} && multipathd")

    def kill(self, node: Node) -> None:
        node.stop_agent("KILL")

    def start(self, node: Node) -> None:
        node.start_agent()

    def partition(self, *sides: list[Node]) -> None:
        """Direct traffic for the other sides to an unused MAC address, so that it is dropped silently."""
        for side in sides:
            blocked = [node for node in self.nodes if node not in side]
            self._blocked_addresses += [(node, Net.MANAGEMENT.address(other.guest.number)) for node in side for other in blocked]
        for node, address in self._blocked_addresses:
            node.guest.run(f"ip neighbour replace {address} dev vec0 lladdr 02:00:00:00:00:00 nud permanent")

    def heal(self) -> None:
        for node, address in self._blocked_addresses:
            node.guest.run(f"ip neighbour del {address} dev vec0")
        self._blocked_addresses = []

    def look_at_host(self, node: Node) -> None:
        """Verify the map names and that the parser reports no warnings, then create a volume group on LUN A."""
        assert {self.lun_a: "vmpool-a", self.lun_b: "vmpool-b"}.items() <= node.maps().items(), f"{node.name}: {node.maps()}"
        warnings = node.guest.run("multipath -t 2>&1 >/dev/null").out
        assert warnings == "", f"{node.name}: multipath -t: {warnings}"
        self._volume.create(node)

    def look_at_data(self, moment: str) -> None:
        self._volume.check(self.nodes, moment)

    def hand_made_survives(self) -> None:
        super().hand_made_survives()
        assert self.hand_made in self.n1.maps(), "the map of the hand-made entry is gone"

    def let_go(self, node: Node) -> None:
        """Verify that the map, alias and allow-list entry of a mounted LUN remain and that the node reports this. Then release the LUN."""
        assert node.maps().get(self.lun_a) == "vmpool-a", f"{node.name}: the map under the file system: {node.maps()}"

        def deferred() -> bool:
            apply = node.apply()
            return "prune-deferred" in {entry["code"] for entry in (*apply["errors"], *apply["notes"])}

        self.wait(f"{node.name} defers", deferred)
        assert self.lun_a in node.allowed(), f"{node.name} has pruned a LUN in use"
        self._volume.release(node)
        self.run(node, "apply", "--now")


def run_lab_scenario(say: Callable[[str], None]) -> bool:
    """Boot three guests, run the steps, and return whether all passed."""
    began = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="pathmesh-lab-") as directory, running(Path(directory) / "lab", ["n1", "n2", "n3"]) as lab:
        nodes = [Node(guest) for guest in lab.guests]
        each(nodes, lambda node: node.san.up(LUN_COUNT))
        make_cluster(nodes)
        say(f"   three guests joined into one cluster  ({time.monotonic() - began:.0f} s)")
        return LabScenario(nodes).play(say)
