"""A host whose own files or programs get in the way of an ordinary change, with the real multipathd and kernel."""

import json

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import begin, wait_in_sync
from scripts.hostlab.san import lun

pytestmark = [pytest.mark.nightly, pytest.mark.parametrize("release", RELEASES)]

DATA, SPARE = lun(1), lun(2)
VENDORS_SECTION = 'devices {\n\tdevice {\n\t\tvendor "LAB"\n\t\tproduct "Disk"\n\t\tuser_friendly_names yes\n\t}\n}\n'
WIDE_RULE = 'blacklist {\n\tdevice {\n\t\tvendor "LAB"\n\t\tproduct ".*"\n\t}\n}\n'
# The full pipe holds e2fsck at its first line of output, with the device open.
HELD_CHECK = """{ head -c 65536 /dev/zero; e2fsck -fy /dev/mapper/data; echo $? > /run/checked; } |
    { until [ -e /run/go-on ]; do sleep 0.2; done; cat > /dev/null; }"""


def messages(node, *write):
    return {warning["code"]: warning["message"] for warning in json.loads(node.run(*write, "-o", "json").out)["warnings"]}


def test_the_dry_run_foresees_a_friendly_name_and_no_apply_harms_a_map_in_use(guests):
    with guests("n1") as [n1]:
        guest = n1.guest
        n1.san.up(2, of=[("LAB", "Disk")] * 2)
        guest.write("/etc/multipath.conf", VENDORS_SECTION)
        n1.reconfigure()
        begin([n1], ("lun", "add", DATA, "--alias", "data"))
        guest.run(f"mkfs.ext4 -q {n1.disk(DATA, 'data')}")

        def forecast():
            return messages(n1, "lun", "add", SPARE, "--dry-run").get("friendly-name")

        assert "n1 (/etc/multipath.conf, line 5)" in wait_for("the node has read its files", forecast, 60, 0.5)
        n1.run("lun", "add", SPARE)
        wait_for("the apply fails as foreseen", lambda: "overridden-locally" in n1.codes(), 60, 0.5)
        n1.run("lun", "set", SPARE, "alias=spare")
        wait_in_sync([n1])

        guest.start(["sh", "-c", HELD_CHECK], "/tmp/check.log")
        wait_for("e2fsck has the map open", lambda: guest.run("ls -l /proc/$(pidof e2fsck)/fd | grep dm-", check=False).out, 60, 0.5)
        n1.run("lun", "set", "data", "alias=books")
        wait_for("the name is kept", lambda: "name-kept" in n1.run("apply", "-o", "json", check=False).out, 60, 0.5)
        guest.run("touch /run/go-on")
        assert wait_for("e2fsck has ended", lambda: guest.run("cat /run/checked", check=False).out, 60, 0.5).strip() == "0"
        n1.run("apply", "--now")
        assert n1.maps()[DATA] == "books"

        guest.write("/etc/multipath.conf", VENDORS_SECTION + WIDE_RULE)
        n1.run("defaults", "set", "failback=immediate")
        wait_for("the apply is refused", lambda: "foreign-map-affected" in n1.codes(), 60, 0.5)
        assert guest.run("dmsetup status books").out.count(" A 0") >= 2
        guest.write("/etc/multipath.conf", VENDORS_SECTION)
        n1.run("apply", "--now")
        wait_in_sync([n1])
