"""Users that bypass a map. These checks share the guest of another test, because a boot is expensive."""

from urllib.parse import quote

from scripts.cluster.nodes import wait_for
from scripts.hostlab.node import Node


def check_users_beside_a_map(node: Node, wwid: str, alias: str) -> None:
    """Check the reported users of an unused LUN with two paths. This overwrites the LUN."""
    guest, device = node.guest, node.disk(wwid, alias)
    path, second = guest.run(f"ls /sys/block/$(basename $(readlink -f {device}))/slaves").out.split()

    def expect(*disks: tuple[str, list[str]]) -> None:
        node.get(f"/v1/san/ok-to-stop?parts={port}&settle=0&confirm=true")  # scans all processes now
        report = node.get("/v1/nodes")["nodes"][0]["direct_disks"]
        assert report["complete"] and [(disk["dev"], disk["used_by"]) for disk in report["disks"]] == list(disks), report

    port = quote(next(part["id"] for part in node.get("/v1/san")["parts"] if part["kind"] == "array-port"))
    expect()  # multipathd is no user, and everything is readable
    # The kernel lets a volume share a path with the map, as happens if udev activates the volume before the map exists.
    guest.run(f"dmsetup create moved-data --uuid LVM-{'a' * 64} --table '0 2048 linear /dev/{path} 0'")
    expect((path, ["pv:moved"]))
    wait_for("it is a problem", lambda: "instead of its map" in node.run("check", check=False).out, 30)
    guest.run("udevadm settle; dmsetup remove --retry moved-data")

    def start(command: str) -> str:
        pid = guest.run(f"setsid {command} >/dev/null 2>&1 & echo $!").out.strip()
        wait_for("the process has started", lambda: guest.read(f"/proc/{pid}/comm").strip() == "sleep", 30)
        return pid

    generic = guest.run(f"modprobe sg; udevadm settle; ls /sys/block/{path}/device/scsi_generic").out.strip()
    pid = start(f"setpriv --reuid=65534 sleep 600 </dev/{generic}")
    expect((path, ["open:sleep"]))
    guest.run(f"kill {pid}; modprobe loop; touch /srv/volume; mount --bind /dev/{path} /srv/volume")  # as Kubernetes does
    loop, pid = guest.run("losetup --find --show --read-only /srv/volume").out.strip(), start("sleep 600 </srv/volume")
    expect((path, [f"loop:{loop.removeprefix('/dev/')}", "open:sleep"]))
    guest.run(f"losetup --detach {loop}; kill {pid}; mkfs.ext4 -qF {device} && udevadm settle && multipathd del path {second}")
    start(f"unshare --mount sh -c 'mount /dev/{second} /mnt && exec sleep 600' </dev/null")
    expect((second, ["mount:(another namespace)"]))
