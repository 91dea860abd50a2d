"""From the recorded trees of a real kernel to the command that connects a lost path again."""

import json
import os
import shutil

import pytest
from msgspec.structs import replace

from agent.cluster.diagnosis.reasons.connect import connect_commands
from agent.cluster.san.ports import path_ends
from agent.host.health.reconnection import HostRecords, Reconnection
from apply.cells.connections import ConnectionSettings
from apply.cells.ports import HostPort, PortFacts
from apply.health.reasons.connections import HostConnections, session_path
from apply.health.reasons.examiner import ExaminedHost, Examiner, Permissions
from apply.health.reasons.suspects import Suspect, SuspectMap, path_reasons
from apply.host.kernel.iscsi import session_details
from apply.host.network.state import SimulatedNetwork
from apply.host.port_sysfs import PortSysfs
from apply.host.run_command import HostProgramRunner
from apply.volumes.boot.iscsi_settings import IscsiSettings, NodeRecord, read_iscsi_settings
from tests.apply.host.captures import write_capture

NQN, HOST_NQN, SECRET = "nqn.2001-05.com.example:lab", "nqn.2014-08.org.nvmexpress:uuid:1", "DHHC-1:00:c2VjcmV0:"
LOST = Suspect(SuspectMap(NQN, is_subsystem=True), "nvme:tcp:->127.0.1.1:4420")
CONNECT = f"nvme connect --transport=tcp --traddr=127.0.1.1 --trsvcid=4420 --nqn={NQN}"
CONTROLLERS = "sys/devices/virtual/nvme-fabrics/ctl"
PORTAL = "10.91.1.2:3260"


class Host:
    """A host whose paths work `before`, and one of which is gone in `root`."""

    def __init__(self, directory, transport):
        self.before = write_capture(directory / "before", transport, "working")
        self.root = write_capture(directory / "after", transport, "removed")
        self.ports, self.addresses = PortFacts(), []

    def write(self, files, root=None):
        for name, text in files.items():
            file = (root or self.root) / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)

    def known(self):
        return HostConnections(self.before / "sys", path_ends).to_remember()

    def examine(self, suspect, *, remembers=True, **records):
        ports = PortSysfs(self.root / "sys", lambda: self.addresses)
        examiner = Examiner(ExaminedHost(self.root, ports, lambda: SimulatedNetwork(self.root / "network"), path_ends))
        known = self.known() if remembers else ()
        [result] = examiner.examine([suspect], self.ports, Permissions(known=known), 0)
        if result is None or result.verdict.reason != "not-connected":
            return result
        return Reconnection(self.root, HostConnections(self.root / "sys", path_ends, known), HostRecords(**records)).complete(
            suspect, result
        )

    def commands(self, suspect, **options):
        result = self.examine(suspect, **options)
        assert result.verdict.reason == "not-connected"
        return [command for settings in result.connections for command in connect_commands(settings)]


@pytest.fixture
def nvme(tmp_path):
    return Host(tmp_path, "nvme")


@pytest.fixture
def iscsi(tmp_path):
    host = Host(tmp_path, "iscsi")
    [session] = [session for session in session_details(host.before / "sys") if session.portal == PORTAL]
    host.target, host.source = session.target, session.connection.source
    host.lost = Suspect(SuspectMap("a"), session_path(session).replace(",0,", ",1,"))
    host.login = f"iscsiadm -m node -T {host.target} -p {PORTAL} -I default --login"
    host.records = lambda *changes: IscsiSettings(
        [NodeRecord(host.target, PORTAL, "default", frozenset(), leading=False)._replace(**change) for change in changes]
    )
    return host


def test_a_controller_that_exists_is_connected(nvme):
    assert nvme.examine(LOST._replace(path="nvme:tcp:->127.0.2.1:4420")) is None
    assert nvme.commands(LOST) == [f"{CONNECT} --ctrl-loss-tmo=60"]


def test_the_command_keeps_the_interface_the_address_and_the_names_and_has_no_secret(nvme, monkeypatch):
    address = "traddr=127.0.1.1,trsvcid=4420,host_traddr=127.0.1.9,host_iface=eth1,src_addr=127.0.1.9"
    files = {"address": address, "hostnqn": HOST_NQN, "hostid": "7", "ctrl_loss_tmo": "off", "dhchap_secret": SECRET, "tls_key": "1f"}
    nvme.write({f"{CONTROLLERS}/nvme0/{name}": text for name, text in files.items()}, nvme.before)
    read, chunks = os.read, []
    monkeypatch.setattr(os, "read", lambda *arguments: chunks.append(read(*arguments)) or chunks[-1])
    result = nvme.examine(lost := LOST._replace(path="nvme:tcp:127.0.1.9>127.0.1.1:4420"))
    [settings] = path_reasons([(lost, result)], path_ends).connections
    options = f"--host-traddr=127.0.1.9 --host-iface=eth1 --hostnqn={HOST_NQN} --hostid=7 --ctrl-loss-tmo=-1 --tls"
    assert (connect_commands(settings), settings.key) == ([f"{CONNECT} {options}"], "needed")
    assert not any(b"c2VjcmV0" in chunk for chunk in chunks)


def test_a_controller_without_a_key_needs_none(nvme):
    nvme.write({f"{CONTROLLERS}/nvme0/dhchap_secret": "none\n"}, nvme.before)
    assert [settings.key for settings in nvme.examine(LOST).connections] == [""]


def stored(application="", **port):
    ports = [{"transport": "tcp", "traddr": "127.0.1.1", **port}]
    hosts = [{"hostnqn": HOST_NQN, "subsystems": [{"nqn": NQN, "application": application, "ports": ports}]}]
    return {"etc/nvme/config.json": json.dumps(hosts)}


def test_a_stored_entry_provides_the_settings_and_the_key(nvme):
    nvme.write(stored(host_iface="eth1", hdr_digest=True, dhchap_key=SECRET))
    options = f"--host-iface=eth1 --hostnqn={HOST_NQN} --config=/etc/nvme/config.json --hdr-digest"
    assert nvme.commands(LOST, remembers=False) == [f"{CONNECT} {options}"]


@pytest.mark.parametrize(
    ("changes", "other_host", "application", "key"),
    [
        ({"hostid": "7"}, HOST_NQN, "", "stored"),
        ({}, "nqn.other", "nvme-stas", "stored"),
        ({}, HOST_NQN, "nvme-stas", "needed"),
        ({"hostid": "8"}, HOST_NQN, "", "needed"),
        ({"hostnqn": "nqn.other"}, HOST_NQN, "", ""),
    ],
)
def test_the_file_is_named_only_if_it_connects_this_path_and_none_of_a_plugin(nvme, changes, other_host, application, key):
    nvme.write({f"{CONTROLLERS}/nvme0/hostnqn": HOST_NQN, f"{CONTROLLERS}/nvme0/hostid": "7"}, nvme.before)
    [(name, text)] = stored(dhchap_key=SECRET).items()
    other = {"nqn": f"{NQN}2", "application": application, "ports": [{"transport": "tcp", "traddr": "127.0.5.1"}]}
    nvme.write({name: json.dumps([json.loads(text)[0] | changes, {"hostnqn": other_host, "subsystems": [other]}])})
    assert [settings.key for settings in nvme.examine(LOST).connections] == [key]


@pytest.mark.parametrize("files", [stored(traddr="127.0.3.1", dhchap_key=SECRET), {"etc/nvme/config.json": "[{"}])
def test_the_entry_of_another_path_is_not_used(nvme, files):
    nvme.write(files)
    assert nvme.commands(LOST, remembers=False) == [CONNECT]


def test_an_entry_without_a_key_adds_its_digests_but_not_the_file(nvme):
    nvme.write(stored(data_digest=True))
    assert nvme.commands(LOST) == [f"{CONNECT} --ctrl-loss-tmo=60 --data-digest"]


def test_an_unknown_host_id_is_not_another_one(nvme):
    [(name, text)] = stored(dhchap_key=SECRET).items()
    nvme.write({name: json.dumps([json.loads(text)[0] | {"hostid": "7"}])})
    assert [settings.key for settings in nvme.examine(LOST).connections] == ["stored"]


def test_the_settings_of_another_subsystem_are_not_copied(nvme):
    [settings] = nvme.examine(LOST._replace(map=SuspectMap("nqn.other", is_subsystem=True)), remembers=False).connections
    assert (settings.nqn, settings.key) == ("nqn.other", "unknown")


@pytest.mark.parametrize("path", ["nvme:0000:01:00.0>subsystem", "fc:0x10000000c9000001>0x5001438000000001"])
def test_a_path_without_an_nvme_address_gets_no_command(path):
    assert connect_commands(ConnectionSettings(path, nqn=NQN)) == []


def test_a_local_controller_is_not_connected_by_a_command(nvme):
    assert not HostConnections(nvme.root / "sys", path_ends).is_absent(LOST._replace(path="nvme:pcie:->0000:01:00.0"))


@pytest.mark.parametrize(("device", "nqn"), [("dm-7", NQN), ("dm-8", ""), ("", "")])
def test_the_controller_of_a_map_is_absent_only_if_another_path_shows_its_subsystem(nvme, device, nqn):
    nvme.write({"sys/block/dm-7/slaves/nvme7n1": "", "sys/block/nvme7n1/device/subsysnqn": NQN})
    connections, lost = HostConnections(nvme.root / "sys", path_ends), LOST._replace(map=SuspectMap("eui.1", sysfs=device))
    assert (connections.nqn_of(lost), connections.is_absent(lost)) == (nqn, bool(nqn))


def test_without_a_memory_the_interface_is_not_guessed(nvme):
    nvme.write({f"{CONTROLLERS}/nvme1/address": "traddr=127.0.2.1,trsvcid=4420,host_iface=eth2"})
    assert nvme.commands(LOST, remembers=False) == []
    assert nvme.examine(LOST, remembers=False).verdict.remedy != "connect"


def test_of_two_controllers_to_one_portal_the_lost_one_is_remembered(nvme):
    for root, names in ((nvme.before, ("nvme0", "nvme1")), (nvme.root, ("nvme1",))):
        nvme.write({f"{CONTROLLERS}/{name}/address": f"traddr=127.0.1.1,trsvcid=4420,host_iface=eth{name[-1]}" for name in names}, root)
    for known in (nvme.known(), nvme.known()[::-1]):
        assert [settings.interface for settings in HostConnections(nvme.root / "sys", path_ends, known).to_remember()] == ["eth1", "eth0"]


def test_of_two_controllers_to_one_portal_the_lost_one_is_connected(nvme):
    for root, names in ((nvme.before, ("nvme0", "nvme1")), (nvme.root, ("nvme1",))):
        nvme.write({f"{CONTROLLERS}/{name}/address": f"traddr=127.0.1.1,trsvcid=4420,host_iface=eth{name[-1]}" for name in names}, root)
    assert nvme.examine(LOST) is None
    assert nvme.commands(LOST._replace(path=f"{LOST.path}#2")) == [f"{CONNECT} --host-iface=eth0 --ctrl-loss-tmo=60"]


def test_a_second_controller_with_the_same_settings_is_connected_as_a_duplicate(nvme):
    for root, names in ((nvme.before, ("nvme0", "nvme1")), (nvme.root, ("nvme1",))):
        nvme.write({f"{CONTROLLERS}/{name}/address": "traddr=127.0.1.1,trsvcid=4420" for name in names}, root)
    [command] = nvme.commands(LOST._replace(path=f"{LOST.path}#2"))
    assert command.endswith("--duplicate-connect")


def test_a_lost_connection_is_remembered_until_another_one_replaces_it(nvme):
    known = nvme.known()
    after = HostConnections(nvme.root / "sys", path_ends, known).to_remember()
    assert len(known) == 2 and after == known[::-1]
    outdated = [replace(settings, interface="old") for settings in known]
    assert HostConnections(nvme.before / "sys", path_ends, outdated).to_remember() == known


@pytest.mark.parametrize(
    ("files", "records", "owner"),
    [
        (stored("nvme-stas"), {}, "nvme-stas"),
        ({"var/lib/kubelet/x": ""}, {}, "Kubernetes"),
        ({"var/lib/kubelet/x": "", **stored()}, {}, "Kubernetes"),
        ({"var/lib/kubelet/x": ""}, {"configured": [NQN]}, ""),
        ({}, {"storage_cfg": f"nasplugin: nas\n\tsubsystem_nqn {NQN}\n"}, "the Proxmox VE storage nas"),
        ({}, {"storage_cfg": f"nvmeof: fabric\n\tsubsysnqn {NQN}\n"}, "the Proxmox VE storage fabric"),
        ({}, {"storage_cfg": f"nasplugin: nas\n\tsubsystem_nqn {NQN}2\n\niscsi: san\n\ttarget {NQN}\n"}, ""),
        ({}, {"storage_cfg": f"nasplugin: nas\n\tprefix {NQN.removesuffix('lab')}\n"}, "the Proxmox VE storage nas"),
        ({}, {"storage_cfg": f"nasplugin: nas\n\t# subsystem_nqn {NQN}\n"}, ""),
        ({"proc/self/mountinfo": "1 0 0:0 / /var/lib/docker/plugins/v rw - ext4 /dev/nvme0n1 rw"}, {}, "a storage plugin"),
        ({"proc/self/mountinfo": "1 0 0:0 / /srv rw - ext4 /dev/nvme0n1 rw", "var/lib/kubelet/x": ""}, {}, ""),
    ],
)
def test_the_path_of_a_plugin_gets_no_command(nvme, files, records, owner):
    nvme.write(files | {"dev/nvme0n1": ""})
    result = nvme.examine(LOST, **records)
    assert (result.verdict.remedy, bool(result.connections)) == ("plugin" if owner else "connect", not owner)
    assert not owner or f"{owner} manages the connection" in result.verdict.evidence


def test_a_session_that_exists_is_connected_even_if_it_lacks_the_lun(iscsi, tmp_path):
    assert iscsi.commands(iscsi.lost, iscsi=iscsi.records({})) == [iscsi.login]
    for phase in ("working", "failed"):
        iscsi.root = write_capture(tmp_path / phase, "iscsi", phase)
        assert iscsi.examine(iscsi.lost) is None and iscsi.examine(iscsi.lost, remembers=False) is None


def test_the_login_uses_the_interface_that_the_session_had(iscsi):
    for file in iscsi.before.glob("sys/class/iscsi_session/*/ifacename"):
        file.write_text("san1")
    records = iscsi.records({}, {"interface": "san1"})
    assert iscsi.commands(iscsi.lost, iscsi=records) == [iscsi.login.replace("default", "san1")]
    assert iscsi.commands(iscsi.lost, iscsi=records, remembers=False) == []


def test_without_a_memory_and_a_record_the_default_interface_is_used_only_if_there_is_no_other(iscsi):
    assert iscsi.commands(iscsi.lost, remembers=False)[-1] == iscsi.login
    assert iscsi.commands(iscsi.lost, remembers=False, iscsi=IscsiSettings(interface_devices={"san1": "eth1"})) == []
    for file in iscsi.root.glob("sys/class/iscsi_session/*/ifacename"):
        file.write_text("san2")
    assert iscsi.commands(iscsi.lost, remembers=False) == []


@pytest.mark.parametrize(
    ("others", "key"),
    [([], "unknown"), ([{"portal": "10.91.2.2:3260"}], ""), ([{"portal": "10.91.2.2:3260", "uses_chap": True}], "needed")],
)
def test_a_missing_record_is_created_without_a_discovery(iscsi, others, key):
    [settings] = iscsi.examine(iscsi.lost, iscsi=iscsi.records(*others)).connections
    create = f"iscsiadm -m node -T {iscsi.target} -p {PORTAL},1 -I default -o new"
    assert (connect_commands(settings), settings.key) == ([create, iscsi.login], key)


@pytest.mark.anyio
@pytest.mark.parametrize(("name", "commands"), [("10.91.1.2,3260", 0), ("10.91.1.2,3260,1/san2", 2)])
async def test_no_new_record_replaces_that_of_another_interface(iscsi, name, commands):
    lines = {"name": iscsi.target, "conn[0].address": "10.91.1.2", "conn[0].port": 3260, "session.auth.authmethod": "CHAP"}
    record = "".join(f"node.{name} = {value}\n" for name, value in lines.items()) + "iface.iscsi_ifacename = san2\n"
    iscsi.write({f"etc/iscsi/nodes/{iscsi.target}/{name}": record})
    settings = await read_iscsi_settings(iscsi.root, HostProgramRunner(read_only=True))
    assert settings.records[0].uses_chap and len(iscsi.commands(iscsi.lost, iscsi=settings)) == commands


def test_no_command_without_the_records_or_for_a_lun_in_doubt(iscsi):
    assert iscsi.commands(iscsi.lost, iscsi=None) == []
    assert iscsi.examine(iscsi.lost, retiring=["a"]) is None
    assert iscsi.examine(iscsi.lost._replace(map=SuspectMap("a", is_doubted=True))) is None


def test_a_fault_of_the_host_comes_before_the_login(iscsi):
    shutil.rmtree(iscsi.root / "sys/class/net")
    iscsi.ports = PortFacts([HostPort(f"iscsi:{iscsi.source}", interface="eth1")])
    for state, addresses, reason in (("down", [], "no-link"), ("up", [], "no-route"), ("up", [iscsi.source], "not-connected")):
        iscsi.write({"sys/class/net/eth1/operstate": state, "sys/class/net/eth1/flags": "0x1003"})
        iscsi.addresses = [(address, "eth1") for address in addresses]
        assert iscsi.examine(iscsi.lost).verdict.reason == reason
    iscsi.addresses = [("10.91.1.99", "eth1")]
    assert iscsi.examine(iscsi.lost) is None, "the host was renumbered"


def test_the_target_of_a_plugin_gets_no_login(iscsi):
    result = iscsi.examine(iscsi.lost, storage_cfg=f"nasplugin: nas\n\ttarget {iscsi.target}\n")
    assert (result.verdict.remedy, result.connections) == ("plugin", ())


def test_a_map_that_a_plugin_has_mounted_gets_no_command(nvme):
    nvme.write({"sys/block/dm-7/slaves/nvme7n1": "", "sys/block/nvme7n1/device/subsysnqn": NQN, "sys/block/dm-7/dev": "253:7"})
    nvme.write({"proc/self/mountinfo": "1 0 253:7 / /var/lib/docker/plugins/v rw - ext4 /dev/dm-7 rw", "dev/dm-7": ""})
    assert nvme.examine(LOST._replace(map=SuspectMap("eui.1", sysfs="dm-7"))).verdict.remedy == "plugin"
