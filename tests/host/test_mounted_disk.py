"""A host with file systems on a map: no configuration changes that map or its allow-list line."""

from collections.abc import Callable
from contextlib import AbstractContextManager

import pytest

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import wait_for
from scripts.hostlab.node import WWIDS, Node, begin, make_cluster, wait_in_sync
from scripts.hostlab.san import lun
from tests.host.releases import on_both_releases

ROOT, OTHER = lun(1), lun(2)


class Disk:
    """A mounted file system on a manually created map, as on a host that boots from the SAN."""

    def __init__(self, node: Node) -> None:
        self.node = node
        node.allow_by_hand(ROOT)
        device = node.disk(ROOT)
        node.guest.run(f"mkfs.ext4 -qF {device} && mkdir -p /srv && mount {device} /srv")
        node.guest.run(f"echo '{device} /srv ext4 defaults 0 0' >> /etc/fstab; echo begin > /srv/log; cp {WWIDS} /root/wwids.before")
        self.before = self.identity()
        self.steps = ["begin"]

    def identity(self) -> str:
        """Return the name, device number and UUID of the map. The mount depends on them, so they must never change."""
        return self.node.guest.run(f"dmsetup info -c --noheadings -o name,major,minor,uuid -u mpath-{ROOT}").out.strip()

    @judging_writes()
    def check(self, step: str) -> None:
        """Assert that the same device is still mounted, writable and readable, and that its allow-list line has not moved."""
        guest = self.node.guest
        assert self.identity() == self.before, step
        guest.run(f"echo '{step}' >> /srv/log && sync && echo 3 > /proc/sys/vm/drop_caches")
        self.steps.append(step)
        assert guest.read("/srv/log").splitlines() == self.steps, step
        assert guest.run("findmnt -n -o OPTIONS /srv").out.startswith("rw"), step
        line = f"/{ROOT}/"
        assert guest.read(WWIDS).splitlines().count(line) == 1, step
        first = guest.read("/root/wwids.before")
        assert guest.read(WWIDS).startswith(first), f"{step}: what was in the allow-list was changed"
        assert guest.run("dmesg | grep -iE 'i/o error.* dm-|ext4-fs (error|warning)' || true").out == "", step


@on_both_releases(nightly="bookworm")
def test_no_configuration_affects_the_mounted_map(guests: Callable[..., AbstractContextManager[list[Node]]]) -> None:
    with guests("n1") as nodes:
        (n1,) = nodes
        n1.san.up(2)
        disk = Disk(n1)
        make_cluster(nodes)
        disk.check("an agent with nothing to do")

        def apply(step: str, *words: str, stdin: str = "") -> None:
            n1.run(*words, stdin=stdin)
            wait_in_sync(nodes)
            disk.check(step)

        apply("defaults", "defaults", "set", "polling-interval=1", "learn-window=0", "no-path-retry=12")
        apply("another LUN", "lun", "add", OTHER, "--alias", "data")
        assert OTHER in n1.maps()
        apply("the same LUN, managed", "lun", "add", ROOT)
        apply("an option of it", "lun", "set", ROOT, "no-path-retry=30", "path-selector=queue-length")
        apply("disabled", "lun", "set", ROOT, "disable=1")
        apply("enabled again", "lun", "unset", ROOT, "disable")
        apply("unmanaged", "lun", "rm", ROOT)
        assert "queue-length" in n1.guest.run(f"dmsetup table {ROOT}").out, "a map in use keeps its options"
        apply("the other LUN gone", "lun", "rm", OTHER)
        wait_for("the other map is gone", lambda: OTHER not in n1.maps(), 30)
        apply(
            "overrides",
            "overrides",
            "set",
            "-",
            stdin='devices {\n\tdevice {\n\t\tvendor "LAB"\n\t\tproduct ".*"\n\t\tfailback "immediate"\n\t}\n}\n',
        )
        apply("overrides cleared", "overrides", "clear")

        n1.run("defaults", "unset", "no-path-retry")  # a map in use would keep this option, and with it a managed file
        apply("managed once more", "lun", "add", ROOT)

        n1.stop_agent("KILL")
        disk.check("a killed agent")
        n1.start_agent()
        digest = n1.ask("GET", "/v1/config", accept="text/plain").digest
        assert n1.ask("PUT", "/v1/config", {"sections": []}, if_match=digest).status == 200
        wait_for("no managed file is left", lambda: not n1.drop_ins() and n1.allowed() == {ROOT}, 45)
        wait_in_sync(nodes)
        disk.check("an empty configuration")
        n1.run("apply", "--now")
        disk.check("applied once more")


def test_a_map_keeps_its_name_while_in_use(guests: Callable[..., AbstractContextManager[list[Node]]]) -> None:
    """fstab refers to the map by its alias, so the next boot must find it whatever happens to the LUN's configuration."""
    with guests("n1") as nodes:
        (n1,) = nodes
        n1.san.up(2)
        n1.allow_by_hand(ROOT)
        begin(nodes, ("lun", "add", ROOT, "--alias", "rootdisk"))
        wait_for("the map has its name", lambda: n1.maps().get(ROOT) == "rootdisk", 30)
        device = n1.disk(ROOT, "rootdisk")
        n1.guest.run(f"mkfs.ext4 -q {device} && mkdir -p /srv && mount {device} /srv")
        n1.guest.run(f"echo '{device} /srv ext4 defaults 0 0' >> /etc/fstab")

        def stays(step: str) -> None:
            wait_for(f"{step}: the retained name is reported", lambda: "prune-deferred" in n1.codes(), 45)
            assert n1.maps()[ROOT] == "rootdisk", step
            with judging_writes():
                n1.guest.run("echo more >> /srv/log && sync")

        n1.run("lun", "set", ROOT, "disable=1")
        stays("disabled")
        n1.run("lun", "unset", ROOT, "disable")
        wait_in_sync(nodes)
        n1.run("lun", "rm", ROOT)
        stays("unmanaged")
        digest = n1.ask("GET", "/v1/config", accept="text/plain").digest
        assert n1.ask("PUT", "/v1/config", {"sections": []}, if_match=digest).status == 200
        wait_for("only the name is still managed", lambda: n1.apply()["state"] == "teardown", 45)
        stays("an empty configuration")
        n1.reconfigure()
        assert n1.maps()[ROOT] == "rootdisk"

        n1.guest.run("umount /srv && sed -i '/rootdisk/d' /etc/fstab")
        n1.run("apply", "--now")
        wait_for("no managed file is left", lambda: not n1.drop_ins() and n1.maps().get(ROOT) == ROOT, 45)
        assert n1.allowed() == {ROOT}

        check_that_a_blacklist_is_refused_and_a_local_one_is_overridden(n1)


def check_that_a_blacklist_is_refused_and_a_local_one_is_overridden(n1: Node) -> None:
    """A local `blacklist { wwid ".*" }` hides every LUN without an exception. Managed LUNs always have one."""
    disk = Disk(n1)
    n1.guest.write("/etc/multipath.conf", f'blacklist {{\n\twwid ".*"\n}}\nblacklist_exceptions {{\n\twwid "^{ROOT}$"\n}}\n')
    n1.reconfigure()
    n1.run("lun", "add", OTHER)
    wait_in_sync([n1])
    wait_for("the LUN has a map in spite of the blacklist", lambda: OTHER in n1.maps(), 30)
    disk.check("a local blacklist of everything")
    done = n1.run("overrides", "set", "-", stdin='blacklist {\n\tdevnode "^sd"\n}\n', check=False)
    assert done.code != 0 and "devnode" in done.err, done
    assert OTHER in n1.maps()
    disk.check("a refused blacklist")


@pytest.mark.nightly
def test_no_map_is_created_beside_an_open_path(guests: Callable[..., AbstractContextManager[list[Node]]]) -> None:
    with guests("n1") as nodes:
        (n1,) = nodes
        n1.san.up(2)
        begin(nodes, ("lun", "add", OTHER, "--alias", "other"))
        device = n1.san.paths(ROOT)[0].device

        def defers(alias: str, *commands: tuple[str, ...]) -> None:
            pid = n1.guest.start(["sh", "-c", f"exec sleep 600 < /dev/{device}"], "/tmp/holder.log")
            wait_for("the path device is open", lambda: n1.guest.read(f"/proc/{pid}/comm") == "sleep\n")
            for command in (*commands, ("lun", "set", OTHER, f"alias={alias}")):
                n1.run(*command)
            wait_for("the other change is applied", lambda: n1.maps().get(OTHER) == alias, 30)
            answer = n1.run("apply", "--now", check=False)
            assert f"{device} is opened by sleep" in " ".join((answer.out + answer.err).split()) and ROOT not in n1.maps()
            n1.guest.run(f"kill {pid}")
            wait_for("the path device is closed", lambda: n1.guest.run(f"test -e /proc/{pid}/fd/0", check=False).code != 0)
            n1.run("apply", "--now")
            assert n1.maps()[ROOT] == "db"

        defers("first", ("lun", "add", ROOT, "--alias", "db"))
        wait_for("the map is removed", lambda: n1.guest.run("multipathd del map db", check=False).code == 0)
        defers("second")
