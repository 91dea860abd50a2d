"""Two-path disks for guests, from the kernel's SCSI target or over iSCSI, and fault injection for single paths."""

from collections.abc import Sequence
from dataclasses import dataclass

from scripts.hostlab.machine import Guest
from scripts.hostlab.network import Net

TARGET = "iqn.2001-05.com.example:lab"

NETAPP, IBM, PURE = ("NETAPP", "LUN C-Mode"), ("IBM", "2145"), ("PURE", "FlashArray")
"""Vendor and product names for which multipathd has built-in settings."""


def lun(number: int) -> str:
    """Return the WWID of the kernel target's LUN `number`: NAA 6, the target's vendor ID, and 25 digits of the serial number."""
    return f"36001405{number:08x}00004000800000000"


@dataclass(frozen=True)
class LunPath:
    """A path of a LUN: its current kernel device name and its SCSI address."""

    device: str
    hcil: str


class San:
    """The disks that one guest sees."""

    def __init__(self, guest: Guest) -> None:
        self._guest = guest

    def up(self, luns: int, mebibytes: int = 64, of: Sequence[tuple[str, str]] = ()) -> None:
        """Create LUNs 1 to `luns` with two ALUA paths each. The first LUNs report the vendor and product names in `of`."""
        self._guest.run(["san", "up", str(luns), str(mebibytes), *map(",".join, of)], seconds=180)

    def paths(self, wwid: str) -> list[LunPath]:
        """Return the LUN's current paths, sorted by SCSI address."""
        lines = self._guest.run(["san", "paths", wwid]).out.splitlines()
        return sorted((LunPath(*line.split()) for line in lines), key=lambda path: path.hcil)

    def alua(self, number: int, path: int, state: int) -> None:
        """Set the ALUA state of path 1 or 2: 0 optimized, 1 non-optimized, 2 standby, 3 unavailable."""
        self._guest.run(["san", "alua", str(number), str(path), str(state)])

    def offline(self, device: str) -> None:
        """Take a path offline, so that every command sent through it fails."""
        self._guest.run(f"echo offline > /sys/block/{device}/device/state")

    def online(self, device: str) -> None:
        """Bring a path back online."""
        self._guest.run(f"echo running > /sys/block/{device}/device/state")

    def delete(self, device: str) -> None:
        """Delete a path from the kernel, as if it were unplugged."""
        self._guest.run(f"echo 1 > /sys/block/{device}/device/delete; udevadm settle")

    def rescan(self) -> None:
        """Rediscover deleted paths. The kernel may give them new device names."""
        self._guest.run(["san", "rescan"], seconds=180)


class SharedArray:
    """The kernel's iSCSI target in one guest. All guests that call `log_in` share its LUNs, over one portal on each storage network."""

    def __init__(self, guest: Guest) -> None:
        self._guest = guest

    def up(self, *wwids: str) -> None:
        """Start the target, and export new disks of 64 MiB as the LUNs 0, 1 and so on."""
        self._run("up", " ".join(net.address(self._guest.number) for net in (Net.SAN_A, Net.SAN_B)), *wwids)
        self._run("open")

    def require_chap(self, initiator: str, *credentials: str) -> None:
        """Require mutual CHAP for new logins. `credentials` are the initiator's name and password, and then the target's."""
        self._run("chap", initiator, *credentials)
        self._guest.run(f"echo 1 > /sys/kernel/config/target/iscsi/{TARGET}/tpgt_1/attrib/authentication")

    def map(self, number: int, wwid: str) -> None:
        """Export a disk under a LUN number that is free. A new disk gets 64 MiB."""
        self._run("map", str(number), wwid)

    def unmap(self, number: int) -> None:
        """Stop exporting a LUN. The initiators keep its devices."""
        self._run("unmap", str(number))

    def grow(self, wwid: str, mebibytes: int) -> None:
        """Set the size of a disk. The initiators do not notice until they rescan it."""
        self._run("grow", wwid, str(mebibytes))

    def fill(self, wwid: str) -> None:
        """Write random data to the first 4 MiB of a disk, on the array itself. The disk need not be mapped yet."""
        self._guest.run(["truncate", "--size=>64M", self._file(wwid)])
        self._guest.run(f"dd if=/dev/urandom of={self._file(wwid)} bs=1M count=4 conv=notrunc,fsync")

    def checksum(self, wwid: str) -> str:
        """Return the checksum of a disk's content, as the array stores it."""
        return self._guest.run(["cksum", self._file(wwid)]).out.split()[0]

    def _file(self, wwid: str) -> str:
        return f"/var/lib/lab-san/{wwid}.raw"

    def _run(self, verb: str, *words: str) -> None:
        self._guest.run(["/lab/guest/iscsi-array", verb, TARGET, *words])


def serve_iscsi(target: Guest, luns: int, mebibytes: int = 64) -> None:
    """Make a guest an iSCSI target. It listens on all networks, and discovery returns the portal on the initiator's network."""
    lines = [f"tgtadm --lld iscsi --op new --mode target --tid 1 -T {TARGET}"]
    for number in range(1, luns + 1):
        file = f"/var/lib/lab-san/iscsi{number}.raw"
        lines += [
            f"mkdir -p /var/lib/lab-san && truncate -s {mebibytes}M {file}",
            f"tgtadm --lld iscsi --op new --mode logicalunit --tid 1 --lun {number} -b {file}",
            f"tgtadm --lld iscsi --op update --mode logicalunit --tid 1 --lun {number} --params"
            f" vendor_id=LAB,product_id=ISCSI{number},scsi_id=lab-{number:08d},scsi_sn=lab{number:05d}",
        ]
    lines.append("tgtadm --lld iscsi --op bind --mode target --tid 1 -I ALL")
    target.start(["tgtd", "-f"], "/var/log/tgtd.log")
    target.run("for i in $(seq 100); do tgtadm --lld iscsi --op show --mode sys >/dev/null 2>&1 && break; sleep 0.1; done")
    target.run(" && ".join(lines))


def delay_portal(target: Guest, net: Net, milliseconds: int) -> None:
    """Delay all packets to a portal of a guest that is logged in to itself, and therefore uses loopback. 0 removes the delay."""
    target.run("tc qdisc del dev lo root", check=False)
    if milliseconds:
        lines = [
            "modprobe -a sch_prio sch_netem cls_u32",
            f"tc qdisc add dev lo root handle 1: prio bands 2 priomap {'0 ' * 16}",
            f"tc qdisc add dev lo parent 1:2 netem delay {milliseconds}ms",
            f"tc filter add dev lo parent 1: protocol ip u32 match ip dst {net.address(target.number)}/32"
            " match ip dport 3260 0xffff flowid 1:2",
        ]
        target.run(" && ".join(lines))


def log_in(guest: Guest, target: Guest, *, silence_seconds: int = 5) -> None:
    """Log a guest in over both networks. A portal that is silent for `silence_seconds` fails after the same time again."""
    settings = {
        "node.session.timeo.replacement_timeout": silence_seconds,
        "node.conn[0].timeo.noop_out_interval": silence_seconds,
        "node.conn[0].timeo.noop_out_timeout": silence_seconds,
        "node.conn[0].timeo.login_timeout": 5,
    }
    guest.run("modprobe iscsi_tcp && { pgrep -x iscsid >/dev/null || iscsid; }")
    for net in (Net.SAN_A, Net.SAN_B):
        guest.run(f"iscsiadm -m discovery -t sendtargets -p {net.address(target.number)} >/dev/null")
    for name, value in settings.items():
        guest.run(f"iscsiadm -m node -T {TARGET} --op update -n '{name}' -v {value}")
    guest.run(f"iscsiadm -m node -T {TARGET} --login && udevadm settle", seconds=90)
