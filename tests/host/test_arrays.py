"""Arrays with built-in multipathd settings: the cluster defaults apply to their managed LUNs and to no other map."""

from typing import Any

import pytest

from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import Node, begin, wait_in_sync
from scripts.hostlab.san import IBM, NETAPP, PURE, lun

BOOT, LUNS = lun(1), {lun(2): NETAPP, lun(3): IBM, lun(4): PURE}


def queueing(node: Node) -> dict[str, str]:
    """Return the queueing mode that multipathd reports for each map."""
    return dict(line.split(maxsplit=1) for line in node.guest.run('multipathd show maps raw format "%w %Q"').out.splitlines())


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_cluster_defaults_take_precedence_over_built_in_array_settings(guests: Any) -> None:
    with guests("n1") as [n1]:
        n1.san.up(4, of=[NETAPP, *LUNS.values()])
        n1.allow_by_hand(BOOT)
        device = n1.disk(BOOT)
        n1.guest.run(f"mkfs.ext4 -q {device} && mkdir -p /srv && mount {device} /srv")
        table = n1.guest.run(f"dmsetup table {BOOT}").out
        assert "queue_if_no_path" in table and queueing(n1) == {BOOT: "on"}, table

        begin([n1], *(("lun", "add", wwid) for wwid in LUNS))
        own = queueing(n1)
        assert own.pop(BOOT) == "on" and own == dict(zip(LUNS, ("on", "on", "-"), strict=True)), "the arrays' own values"
        n1.run("defaults", "set", "no-path-retry=5")
        wait_in_sync([n1])
        assert queueing(n1) == {BOOT: "on", **dict.fromkeys(LUNS, "5 chk")}
        assert n1.guest.run(f"dmsetup table {BOOT}").out == table
        assert n1.guest.run("findmnt -n -o OPTIONS /srv").out.startswith("rw")
