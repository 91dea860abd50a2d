"""Everyday situations get the same answers on Fibre Channel, iSCSI and NVMe. Each has one expectation, and runs in virtual time.

An action differs between the transports only in the commands that each needs. The situations of a transport share one cluster, so each
continues from the one before it. No path fails more than twice, because it would then be flapping.
"""

import contextlib

import pytest

from tests.agent.transports.site import SPARE, WIRINGS, Answers, running_site
from tests.support.hanging_disk import KINDS_OF_CHANGES, hanging_records

pytestmark = pytest.mark.slow

SIZE = 3 << 39
FEWER_PATHS = {101: "fewer-paths", 102: "fewer-paths"}
PATHS_DOWN = {"failover": "cannot-tell", "local_audit": 1}
"""The audit proves no failover while paths are down, whatever the reason."""
NO_DISK = {"problems": ("error",), "alerts": 1, "ok_to_stop": "unknown", "failover": "no", "reboot": "cannot-tell", "local_audit": 1}
IN_MAINTENANCE = {"failover": "cannot-tell", "reboot": "cannot-tell"}
"""The audit does not examine a node in maintenance."""
SITUATIONS = {}


def situation(on_nvme=(), **answers):
    """Add a row to the table: the function that brings a situation about, and how its answers differ from those of a sound cluster.

    Only the kernel's behaviour or a released format justifies other answers `on_nvme`.
    """

    def add(play):
        SITUATIONS[play.__name__] = (play, Answers(**answers), dict(on_nvme))

    return add


@situation()
def a_volume_is_attached_and_used_and_one_node_lacks_it(site):
    site.hosts.attached, site.hosts.is_used = {"n1": SIZE}, True
    site.wait(1)
    site.attach(SPARE, ["n1"])
    site.wait()


@situation(problems=("warning",), alerts=1, harm={103: "other"})
def another_node_sees_the_volume_larger(site):
    site.hosts.attached["n2"] = 2 * SIZE
    site.wait(1)
    site.attach(SPARE)
    site.wait()


@situation(alerts=1)
def the_volume_is_grown_on_all_nodes_which_resolves_that(site):
    site.hosts.sizes[SPARE] = 4 * SIZE
    site.wait(0)
    site.task("resize", SPARE)
    site.wait(40)


@situation(**NO_DISK, harm={103: "no-disk"})
def the_volume_loses_all_paths_while_in_use(site):
    site.fail(SPARE)


@situation(**NO_DISK | IN_MAINTENANCE | {"alerts": 0}, harm={103: "no-disk"})
def the_nodes_enter_maintenance_and_an_agent_restarts(site):
    site.maintenance("on", "n1", "n2")
    site.restart_agent("n1")
    site.wait(40)


@situation(problems=("error",), alerts=1, **IN_MAINTENANCE)
def two_nodes_in_maintenance_mount_the_volume(site):
    site.hosts.is_used = False
    site.restore()
    site.hosts.mounted_on = ("n1", "n2")
    site.wait(40)


@situation(problems=("error",), failover="no", reboot="cannot-tell")
def the_double_mount_outlasts_the_maintenance(site):
    site.maintenance("off", "n1", "n2")
    site.wait(5)


@situation()
def the_volume_is_detached_in_order(site):
    site.hosts.mounted_on = ()
    site.wait(30)
    site.restore()
    site.task("retire", SPARE, "--yes")
    site.wait(5)
    site.hosts.attached = {}
    site.wait()


@situation(**PATHS_DOWN)
def a_port_fails_in_its_maintenance(site):
    port = site.hosts.array_ports[0]
    site.run("san", "maintenance", port.address, "on", "--even-if-unsafe", "--reason", "cable")
    site.fail(port.name)


@situation(**NO_DISK, harm={101: "no-disk"})
def a_volume_in_use_is_lost_during_that_maintenance(site):
    site.fail("vm-01", vanish=True)


@situation(**PATHS_DOWN, problems=("warning",), alerts=1, harm=FEWER_PATHS)
def a_port_fails(site):
    site.restore()
    site.run("san", "maintenance", site.hosts.array_ports[0].address, "off")
    site.fail(site.hosts.array_ports[0].name)


@situation(**PATHS_DOWN, problems=("warning",), harm=FEWER_PATHS, ok_to_stop="no")
def that_outage_spreads_to_its_controller(site):
    site.fail("CT0")


@situation(**PATHS_DOWN)
def the_other_controller_fails_in_its_maintenance(site):
    site.restore()
    site.run("san", "maintenance", "CT1", "on", "--even-if-unsafe", "--reason", "firmware")
    site.fail("CT1")


# ANA has no state for standby. Only an acceptance tells it from a fault, and an audit without an agent has none.
@situation(on_nvme={"local_audit": 1})
def the_paths_to_a_controller_are_on_standby(site):
    site.restore()
    site.run("san", "maintenance", "CT1", "off")
    site.hosts.standby = "CT0"
    site.wait(1)
    site.allow_standby()
    site.wait()


def runs():
    """Yield each transport with a sound and with a hanging database. CI runs each transport once."""
    for transport in WIRINGS:
        for database in ("sound", "hanging"):
            is_in_ci = (database == "hanging") == (transport == "iscsi")
            yield pytest.param(transport, database, marks=() if is_in_ci else pytest.mark.nightly)


@pytest.mark.parametrize(("transport", "database"), list(runs()))
def test_each_situation_gets_its_answers(transport, database):
    # The situations include edits and tasks, which must wait for their own writes. No other write returns.
    writes = hanging_records(lambda kind: kind not in KINDS_OF_CHANGES) if database == "hanging" else contextlib.nullcontext()
    with running_site(transport) as site, writes:
        site.database_hangs = database == "hanging"
        for name, (play, expected, on_nvme) in SITUATIONS.items():
            site.forget_alerts()
            play(site)
            site.judge()
            assert site.answers() == (expected if site.has_maps else expected._replace(**on_nvme)), name
