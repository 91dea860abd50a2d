"""Reading iSCSI sessions from a fake sysfs."""

from pathlib import Path

from apply.host.kernel.iscsi import Connection, count_iscsi_sessions, logged_in_sessions, session_details
from apply.host.path_facts import IscsiSession
from tests.apply.host.iscsi_tree import IscsiTree

IQN = "iqn.2001-05.com.example:a"
PORTAL = "10.0.1.10:3260"


def session(
    root: Path, number: int, address: str, *, state: str = "LOGGED_IN", interface: str = "default", target: str = IQN, port: str = "3260"
) -> None:
    directory = root / f"sys/class/iscsi_session/session{number}"
    directory.mkdir(parents=True)
    for name, value in (("state", state), ("targetname", target), ("ifacename", interface)):
        (directory / name).write_text(value + "\n")
    connection = root / f"sys/class/iscsi_connection/connection{number}:0"
    connection.mkdir(parents=True)
    (connection / "persistent_address").write_text(address + "\n")
    (connection / "persistent_port").write_text(port + "\n")


def test_sessions(tmp_path: Path) -> None:
    assert count_iscsi_sessions(tmp_path) == {}
    session(tmp_path, 1, "10.0.1.10")
    session(tmp_path, 2, "10.0.1.10")
    session(tmp_path, 11, "2001:db8::1", interface="bond0", target=IQN.upper())
    session(tmp_path, 4, "10.0.2.10", state="FREE")
    session(tmp_path, 5, "(null)")
    session(tmp_path, 6, "10.0.3.10", port="x")
    session(tmp_path, 7, "10.0.4.10", interface="<NULL>")
    assert count_iscsi_sessions(tmp_path) == {
        (IQN, PORTAL, "default"): 2,
        (IQN, "[2001:db8::1]:3260", "bond0"): 1,
        (IQN, "10.0.4.10:3260", "default"): 1,
    }


def test_a_session_without_disks(tmp_path: Path) -> None:
    session(tmp_path, 1, "10.0.1.10")
    session(tmp_path, 2, "10.0.2.10")
    (tmp_path / "sys/class/iscsi_session/session2/device/target3:0:0/3:0:0:1/block/sda").mkdir(parents=True)
    assert sorted(logged_in_sessions(tmp_path / "sys")) == [
        IscsiSession(IQN, PORTAL, "default", False),
        IscsiSession(IQN, "10.0.2.10:3260", "default", True),
    ]


def test_details_have_the_real_peer_and_the_bound_device(tmp_path: Path) -> None:
    tree = IscsiTree(tmp_path)
    tree.write("sys/class/net/a-vlan", address="02:00:00:00:00:0a", ifindex="10")
    tree.write("sys/class/net/eth2", address="02:00:00:00:00:0a", ifindex="3")
    tree.session(1, "sda")
    tree.write("sys/class/iscsi_connection/connection1:0", address="10.0.1.99")
    tree.session(2, netdev="eth1")
    tree.session(3, hwaddress="02:00:00:00:00:0A")
    tree.session(4, ipaddress="")
    sessions = session_details(tmp_path / "sys")
    assert (sessions[0].portal, sessions[0].disks, sessions[0].driver) == (PORTAL, ("sda",), "iscsi_tcp")
    assert [session.connection for session in sessions] == [
        Connection("10.0.1.99", 3260, "10.0.1.11", 40001, ""),
        Connection("10.0.2.10", 3260, "10.0.2.11", 40002, "eth1"),
        Connection("10.0.3.10", 3260, "10.0.3.11", 40003, "eth2"),
        None,
    ]
