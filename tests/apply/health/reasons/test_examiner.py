"""The reading of the evidence from a tree like /sys."""

from pathlib import Path

import pytest

from agent.cluster.san.ports import path_ends
from apply.cells.ports import HostPort, PortFacts
from apply.health.reasons.examiner import ExaminedHost, Examiner, Permissions
from apply.health.reasons.suspects import Suspect, SuspectMap
from apply.host.network.routes import Route
from apply.host.port_sysfs import PortSysfs

PATH = "iscsi:10.0.1.11>10.0.1.200:3260,1,iqn.2001-05.com.example:array"
PORTS = PortFacts([HostPort("iscsi:10.0.1.11", interface="eth1", nics=["eth1"])])
LUN = SuspectMap("a", "dm-0", ("V", "P"), has_path=True, failed_devices=("sdb",))
ALLOWED = Permissions((), (), {("V", "P"): True})
DEVICE = "sys/devices/platform/host3/session1/target3:0:0/3:0:0:1"


class Host:
    """A host with one iSCSI session and the device sdb. It is also its own network."""

    def __init__(self, root: Path) -> None:
        self.root, self.lookups, self.own_route = root, 0, Route("eth1")
        self.write({f"{DEVICE}/state": "offline", "sys/block/sdb/holders/dm-0": "", "sys/block/dm-0/dm/uuid": "mpath-a"})
        self.write({"sys/class/iscsi_session/session1/state": "LOGGED_IN", "sys/class/iscsi_connection/connection1:0/state": ""})
        self.write({"sys/class/scsi_host/host3/proc_name": "iscsi_tcp", "sys/class/net/eth1/operstate": "up"})
        (root / "sys/block/sdb/device").symlink_to(root / DEVICE)
        (root / "sys/class/iscsi_session/session1/device").symlink_to((root / DEVICE).parents[1])
        self.addresses = [("10.0.1.11", "eth1")]
        self.examiner = Examiner(ExaminedHost(root, PortSysfs(root / "sys", lambda: self.addresses), lambda: self, path_ends))

    def write(self, files):
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)

    def verdicts(self, *suspects, permissions=ALLOWED, now=0):
        return [result and result.verdict for result in self.examiner.examine(suspects, PORTS, permissions, now)]

    def route(self, connection):
        self.lookups += 1
        return self.own_route

    def answers(self, address, interface):
        return address != "10.0.1.1"

    def is_connecting(self, connection):
        return False


@pytest.mark.parametrize(
    ("lun", "permissions", "files", "remedy"),
    [
        (LUN, ALLOWED, {}, "set-running"),
        (LUN._replace(is_doubted=True), ALLOWED, {}, ""),
        (LUN, ALLOWED._replace(retiring=["a"]), {}, ""),
        (LUN, ALLOWED._replace(used_directly=["sdb"]), {}, ""),
        (LUN, ALLOWED._replace(used_directly=None), {}, ""),
        (LUN, ALLOWED, {"sys/block/sdb/sdb1/holders/md0": ""}, ""),
        (LUN, ALLOWED, {"sys/block/dm-0/dm/uuid": "mpath-b"}, ""),
        (LUN, ALLOWED._replace(rechecks_wwid={}), {}, "delete"),
        (LUN._replace(has_path=False), ALLOWED._replace(rechecks_wwid={}), {}, ""),
        (LUN._replace(failed_devices=("sdb", "sdc")), ALLOWED._replace(rechecks_wwid={}), {"sys/block/sdc/device/state": "running"}, ""),
    ],
)
def test_the_remedy_for_an_offline_device(tmp_path, lun, permissions, files, remedy):
    host = Host(tmp_path)
    host.write(files)
    [verdict] = host.verdicts(Suspect(lun, PATH, "sdb"), permissions=permissions)
    assert (verdict.reason, verdict.remedy) == ("device-offline", remedy)


def test_a_session_is_read_once_for_all_its_luns(tmp_path):
    host = Host(tmp_path)
    host.write({"sys/class/iscsi_session/session1/state": "FREE"})
    host.own_route = Route("eth1", "10.0.1.1")
    suspects = [Suspect(LUN, PATH, "sdb"), *(Suspect(SuspectMap(str(number)), PATH, "sdx") for number in range(50))]
    host.verdicts(*suspects)
    assert {verdict.reason for verdict in host.verdicts(*suspects, now=5)} == {"router-silent"} and host.lookups == 2


def test_the_kernels_routes_say_nothing_about_an_offload_adapter(tmp_path):
    host = Host(tmp_path)
    host.write({"sys/class/iscsi_session/session1/state": "FREE", "sys/class/scsi_host/host3/proc_name": "bnx2i"})
    host.own_route = None
    [verdict] = host.verdicts(Suspect(LUN, PATH, "sdb"))
    assert not verdict.reason and "no-route" in verdict.candidates


@pytest.mark.parametrize(
    ("addresses", "route", "reason"),
    [
        ([("10.0.0.11", "eth0"), ("fe80::1", "eth1")], Route("eth0", "10.0.0.1"), "no-route"),
        ([("10.0.0.11", "eth0")], Route("eth1"), "no-route"),
        ([("10.0.1.12", "eth1:1")], Route("eth1", "10.0.1.1"), ""),
        ([("10.0.1.12", "eth2")], Route("eth2"), ""),
    ],
)
def test_a_renumbered_host_may_have_a_route(tmp_path, addresses, route, reason):
    host = Host(tmp_path)
    host.write({"sys/class/iscsi_session/session1/state": "FREE"})
    host.addresses, host.own_route = addresses, route
    [verdict] = host.verdicts(Suspect(LUN, PATH, "sdb"))
    assert verdict.reason == reason and ("login-refused" in verdict.candidates) == (not reason)


UP, UNPLUGGED, DISABLED = ("up", "0x1003"), ("down", "0x1003"), ("down", "0x1002")


@pytest.mark.parametrize(
    ("bond", "members", "expected"),
    [
        (UNPLUGGED, (UNPLUGGED, DISABLED), ("interface-disabled", "nic1")),
        (UNPLUGGED, (UNPLUGGED, UNPLUGGED), ("no-link", "nic0")),
        (UNPLUGGED, (UP, UP), ("no-link", "bond0")),
        (DISABLED, (DISABLED, DISABLED), ("interface-disabled", "bond0")),
        (UP, (DISABLED, UP), ("", "eth1")),
    ],
)
def test_the_uplink_of_a_bridge_with_guests_decides(tmp_path, bond, members, expected):
    host, net = Host(tmp_path), "sys/class/net"
    host.write({"sys/class/iscsi_session/session1/state": "FREE", f"{net}/eth1/lower_bond0": "", f"{net}/eth1/lower_tap0": ""})
    host.write({name: "" for nic in ("nic0", "nic1") for name in (f"{net}/bond0/lower_{nic}", f"{net}/{nic}/device")})
    for name, (state, flags) in zip(("tap0", "bond0", "nic0", "nic1"), (UP, bond, *members), strict=True):
        host.write({f"{net}/{name}/operstate": state, f"{net}/{name}/flags": flags})
    [verdict] = host.verdicts(Suspect(LUN, PATH, "sdb"))
    assert (verdict.reason, verdict.interface) == expected


def test_a_path_that_flaps_with_its_session_is_not_blamed_on_its_request_size(tmp_path):
    host, flapping = Host(tmp_path), Suspect(LUN, PATH, "sdb", is_up=True)
    host.write({f"{DEVICE}/state": "running", f"{DEVICE}/ioerr_cnt": "0x3"})
    host.write({"sys/block/sdb/queue/max_sectors_kb": "64", "sys/block/dm-0/queue/max_sectors_kb": "512"})
    assert host.verdicts(flapping)[0].candidates and host.verdicts(flapping)[0].reason == "requests-too-large"
    host.write({"sys/class/iscsi_session/session1/state": "FAILED"})
    host.verdicts(flapping)
    host.write({"sys/class/iscsi_session/session1/state": "LOGGED_IN"})
    assert host.verdicts(flapping) == host.verdicts(flapping) == [None]
    assert host.verdicts(flapping, now=700)[0].candidates and host.verdicts(flapping, now=702)[0].reason == "requests-too-large"


@pytest.mark.parametrize(("state", "reason"), [("Online", "device-offline"), ("Marginal", "device-offline"), ("Blocked", "left-fabric")])
@pytest.mark.parametrize("host_state", ["Online", "Marginal"])
def test_a_marginal_port_works(tmp_path, host_state, state, reason):
    host, ports = Host(tmp_path), "sys/class/fc_remote_ports"
    host.write({"sys/class/fc_host/host3/port_name": "0x21", "sys/class/fc_host/host3/port_state": host_state})
    host.write({f"{ports}/rport-3:0-1/port_name": "0x52", f"{ports}/rport-3:0-1/port_state": state})
    host.write({f"{ports}/rport-3:0-2/port_name": "0x52", f"{ports}/rport-3:0-2/port_state": "Not Present"})  # a former entry
    [verdict] = host.verdicts(Suspect(LUN, "fc:0x0000000000000021>0x0000000000000052", "sdb"))
    assert verdict.reason == reason
