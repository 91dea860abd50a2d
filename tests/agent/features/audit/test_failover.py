"""The checks of timeouts, request sizes and array settings, with the real reader on a host made of files."""

from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.facts.failover import failover_facts
from agent.features.audit.facts.peers import peer_facts
from agent.features.audit.model.check import DetailNote, Examined, NotChecked, Note, Warn
from apply.cells.audit.boot import BootLunFacts, LunGroup
from apply.cells.audit.facts import read_facts
from apply.files.host_paths import HostPaths
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, Map, PathGroup, Topology
from apply.reconcile.maps.persistence import queue_seconds
from apply.reconcile.setting_origins import SettingOrigins
from apply.syntax.reader import read_conf
from scripts.golden.host.audit_failover import FAILOVER_SAMPLES
from store.health.cells import NVME_SUBSYSTEM, Cell
from tests.agent.features.audit.cells import A, lun, sees
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.pasting import commands_in
from tests.apply.host.iscsi_tree import TARGET, IscsiTree

BY_CODE = {check.code: check for check in CHECKS}
SLOW, TIMES, SIZES, SETTINGS = "slow-failover", "outage-tolerance", "requests-too-large", "array-settings"
NQN = "nqn.2001-05.com.example:a"
DEFAULTS = "defaults {\npolling_interval 5\nrecheck_wwid yes\n}\n"


class Host(IscsiTree):
    """One LUN with two paths, or one native NVMe subsystem, with Debian's timeouts."""

    def __init__(self, root, transport="iscsi", priorities=(50, 10)):
        super().__init__(root)
        self.loaded, self.priorities = DEFAULTS, priorities
        self.map = Map(A, "data", "dm-0", queueing="12 chk", features="1 queue_if_no_path", vend="ACME", prod="X")
        self.cell = lun(*([priority] for priority in priorities))
        self.directories = []
        if transport == "nvme":
            self.map, self.cell = None, lun((1, 1), wwid=NQN, kind=NVME_SUBSYSTEM)
            self._add_subsystem()
            return
        self.write("sys/block/dm-0/queue", max_sectors_kb="1280")
        for number in range(len(priorities)):
            self._add_disk(number, transport)

    def _add_subsystem(self):
        subsystem = self.write("sys/class/nvme-subsystem/nvme-subsys0", subsysnqn=NQN)
        self.write("sys/module/nvme_core/parameters", io_timeout="30")
        for name in ("nvme0", "nvme1"):
            controller = self.write(f"sys/class/nvme/{name}", transport="tcp", kato="5", ctrl_loss_tmo="600", fast_io_fail_tmo="off")
            (subsystem / name).symlink_to(controller)
            self.directories.append([controller])

    def _add_disk(self, number, transport):
        parent = {"iscsi": f"session{number}", "fc": f"rport-{number}:0-1", "sas": "port-0:0"}[transport]
        device = self.write(f"sys/devices/host{number}/{parent}/{number}:0:0:1", timeout="30", wwid=f"naa.{A[1:]}", access_state="")
        (device / "vpd_pg83").write_bytes(bytes([0, 0x83, 0, 8, 1, 0x15, 0, 4, 0, 0, 0, number]))
        (device / "inquiry").write_bytes(bytes([0, 0, 6, 2, 91, 0x10]))
        queue = self.write(f"sys/block/sd{'ab'[number]}/queue", max_sectors_kb="1280")
        (queue.parent / "device").symlink_to(device)
        session = self.write(f"sys/class/iscsi_session/session{number}", recovery_tmo="5", abort_tmo="15", targetname=TARGET)
        connection = self.write(f"sys/class/iscsi_connection/connection{number}:0", recv_tmo="5", ping_tmo="5")
        port = self.write(f"sys/class/fc_remote_ports/rport-{number}:0-1", fast_io_fail_tmo="5", dev_loss_tmo="600")
        self.directories.append([device, queue, session, connection, port, self.write(f"sys/class/scsi_host/host{number}", proc_name="")])

    def set(self, paths=(-1,), **attributes):
        """Change attributes of the last path, or of these paths."""
        for path in paths:
            for name, value in attributes.items():
                [file] = (directory / name for directory in self.directories[path] if (directory / name).exists())
                file.write_text(f"{value}\n")
        return self

    def reports(self):
        group = PathGroup(paths=tuple(DaemonPath(f"sd{'ab'[number]}", pri=pri) for number, pri in enumerate(self.priorities)))
        daemon = DaemonSnapshot(1, read_conf(self.loaded), Topology((replace(self.map, path_groups=(group,)),) if self.map else ()), {})
        sysfs, files = self.root / "sys", HostPaths(self.root / "etc/multipath", self.root)
        queueing = BootLunFacts([LunGroup(seconds, luns=[wwid]) for wwid, seconds in queue_seconds(daemon).items()])
        return [self.cell, sees(paths=0), queueing, peer_facts(daemon), failover_facts(sysfs, files, daemon)]

    def results(self, code, kind):
        return [result for result in BY_CODE[code].run(evidence_of(n1=self.reports())) if isinstance(result, kind)]

    def verdict(self, code):
        return {kind for kind in (Warn, NotChecked, Examined) if self.results(code, kind)}

    def notes(self, code):
        return " | ".join(note.text for note in self.results(code, Note))


@pytest.mark.parametrize(
    ("transport", "attributes", "words"),
    [
        ("iscsi", {}, ""),
        ("iscsi", {"recovery_tmo": 20}, ""),
        ("iscsi", {"recovery_tmo": 21}, "about 31 s when a path fails, because recovery_tmo is 21"),
        ("iscsi", {"recovery_tmo": -1}, "without a time limit"),
        ("iscsi", {"recv_tmo": 30, "ping_tmo": 30}, "about 65 s when a path fails, because iSCSI pings"),
        ("iscsi", {"recv_tmo": 0, "ping_tmo": 0}, "pings are off, so I/O stalls for at least 50 s"),
        ("iscsi", {"recv_tmo": 0, "ping_tmo": 0, "proc_name": "qla4xxx"}, ""),
        ("fc", {"timeout": 180}, ""),
        ("fc", {"fast_io_fail_tmo": 45}, "fast_io_fail_tmo is 45"),
        ("fc", {"fast_io_fail_tmo": "off"}, "600 s when a path fails, because fast_io_fail_tmo is off"),
        ("fc", {"fast_io_fail_tmo": "off", "dev_loss_tmo": 30}, ""),
        ("nvme", {"kato": 120}, ""),
    ],
)
def test_the_slowest_path_decides(tmp_path, transport, attributes, words):
    host = Host(tmp_path, transport).set(**attributes)
    assert host.verdict(SLOW) == ({Warn, Examined} if words else {Examined})
    assert all(words in warning.evidence for warning in host.results(SLOW, Warn))


def test_nvme_is_slow_only_if_both_of_its_timeouts_are_long(tmp_path):
    host = Host(tmp_path, "nvme")
    host.write("sys/module/nvme_core/parameters", io_timeout="4294967295")
    assert host.verdict(SLOW) == {Examined}
    assert host.set(kato=120).verdict(SLOW) == {Warn, Examined}


def test_the_cure_for_pings_changes_only_the_affected_target(tmp_path):
    [warning] = Host(tmp_path).set(recv_tmo=0).results(SLOW, Warn)
    assert f"`iscsiadm -m node -T {TARGET} -o update -n 'node.conn[0].timeo.noop_out_interval' -v 5 " in warning.cure


def test_the_cure_for_a_long_timeout_has_one_command(tmp_path):
    [warning] = Host(tmp_path).set(recovery_tmo=120).results(SLOW, Warn)
    assert commands_in(warning.cure) == [["multipathd", "reconfigure"]]


def test_a_single_path_should_wait_and_sas_has_no_timeouts(tmp_path):
    single = Host(tmp_path / "a", priorities=(50,)).set(recovery_tmo=120, recv_tmo=0)
    assert not single.verdict(SLOW) and not single.reports()[-1].targets_without_pings
    assert "stalls" not in single.notes(TIMES) and "about 180 s" in single.notes(TIMES)
    assert not Host(tmp_path / "b", "sas").verdict(SLOW)


@pytest.mark.parametrize(
    ("transport", "attributes", "stall", "outage"),
    [
        ("iscsi", {}, "about 15 s", "about 65 s"),
        ("iscsi", {"recovery_tmo": 120}, "about 130 s", "about 180 s"),
        ("iscsi", {"recv_tmo": 0}, "at least 50 s", "about 65 s"),
        ("fc", {}, "about 5 s when the fabric reports a lost port, and for at least 30 s", "about 65 s"),
        ("sas", {}, "at least 30 s", "at least 60 s"),
        ("nvme", {}, "about 8 s", "about 600 s"),
        ("nvme", {"fast_io_fail_tmo": 10}, "about 8 s", "about 600 s"),
        ("nvme", {"ctrl_loss_tmo": "off", "kato": 0}, "about 30 s", "without a time limit"),
        ("nvme", {"ctrl_loss_tmo": 1800, "fast_io_fail_tmo": 900}, "about 8 s", "about 900 s"),
        ("nvme", {"transport": "fc"}, "about 8 s", "unless the dev_loss_tmo"),
    ],
)
def test_both_times_are_stated(tmp_path, transport, attributes, stall, outage):
    host = Host(tmp_path, transport).set(**attributes)
    first, second = host.results(TIMES, Note)
    assert stall in first.text and outage in second.text and host.verdict(TIMES) == {Examined}


@pytest.mark.parametrize(
    ("queueing", "features", "words"),
    [
        ("12 chk", "1 queue_if_no_path", "queued for 60 s"),
        ("on", "1 queue_if_no_path", "without a time limit"),
        ("-", "1 queue_if_no_path", "without a time limit"),
        ("-", "0", "not queued"),
        ("off", "0", "outage for about 5 s"),
        ("7 sec", "1 queue_if_no_path", "does not report"),
    ],
)
def test_the_outage_tolerance_follows_the_queueing_in_effect(tmp_path, queueing, features, words):
    host = Host(tmp_path)
    host.map = replace(host.map, queueing=queueing, features=features)
    assert words in str(host.results(TIMES, (Note, NotChecked)))


@pytest.mark.parametrize(("transport", "attribute"), [("iscsi", "ping_tmo"), ("fc", "fast_io_fail_tmo"), ("nvme", "kato")])
def test_an_unreadable_timeout_does_not_pass(tmp_path, transport, attribute):
    host = Host(tmp_path, transport).set(**{attribute: ""})
    assert host.verdict(SLOW) == host.verdict(TIMES) == {NotChecked}


@pytest.mark.parametrize("cell", [lun((-50, -10), state="failed"), lun(state="failed"), lun((50, 10), wwid="new")])
def test_a_dead_or_unread_lun_does_not_pass(tmp_path, cell):
    host = Host(tmp_path)
    host.cell = cell
    assert [host.verdict(code) for code in (SLOW, TIMES, SIZES, SETTINGS)] == [{NotChecked}] * 4


def test_a_node_without_these_facts_is_not_checked(tmp_path):
    evidence = evidence_of(n1=Host(tmp_path).reports()[:-1])
    outcomes = {code: run_check(BY_CODE[code], evidence, Acceptances({})) for code in (SLOW, TIMES, SIZES, SETTINGS)}
    assert all(outcome.not_checked and not outcome.warnings for outcome in outcomes.values())


@pytest.mark.parametrize(("size", "verdict"), [(1280, {Examined}), (4096, {Examined}), (512, {Warn, Examined}), ("", {NotChecked})])
def test_a_path_must_accept_the_requests_of_its_map(tmp_path, size, verdict):
    assert Host(tmp_path).set(max_sectors_kb=size).verdict(SIZES) == verdict


def test_one_host_shows_that_alua_is_ignored(tmp_path):
    assert Host(tmp_path / "sound").verdict("alua-ignored") == {Examined}
    host = Host(tmp_path, priorities=(1, 1))
    assert host.verdict("alua-ignored") == {Warn, Examined}
    assert host.set(access_state="active/optimized").verdict("alua-ignored") == {Warn, Examined}
    assert host.set((0,), access_state="active/optimized").verdict("alua-ignored") == {Examined} and host.notes("alua-ignored")


@pytest.mark.parametrize(("name", "content"), [("inquiry", bytes(8)), ("vpd_pg83", bytes([0, 0x83, 0, 8, 1, 0x15, 0, 4, 0, 0, 0, 0]))])
def test_equal_priorities_are_right_without_alua_or_with_one_port_group(tmp_path, name, content):
    host = Host(tmp_path, priorities=(1, 1))
    (tmp_path / "sys/block/sdb/device" / name).write_bytes(content)
    assert host.verdict("alua-ignored") == {Examined} and not host.notes("alua-ignored")


def device(*lines, model=("ACME", "X")):
    return "\n".join(["devices {", "device {", f"vendor {model[0]}", f"product {model[1]}", *lines, "}", "}", ""])


OWN = f"multipaths {{\nmultipath {{\nwwid {A}\nno_path_retry 7\n}}\n}}\n"


@pytest.mark.parametrize(
    ("loaded", "file", "words"),
    [
        ("", "", "prio alua (detected); detect_prio yes (default); failback manual (default); no_path_retry fail (default)"),
        ("", "", "no built-in or local device section matches ACME X"),
        ("", "", "failback is manual"),
        (device("no_path_retry 30"), "", "no_path_retry 30 (built in)"),
        (device("no_path_retry 30"), "defaults {\nno_path_retry 30\n}\n", "no_path_retry 30 (built in)"),
        (device("no_path_retry 30"), device("no_path_retry 30"), "local.conf, line 5)"),
        (device("no_path_retry 30"), device("no_path_retry 12"), "no_path_retry 30 (origin unknown)"),
        (device("no_path_retry 30") + OWN, OWN, "local.conf, multipaths)"),
        (device('features "1 queue_if_no_path"'), "", "no_path_retry queue (built in)"),
        (device("detect_prio no", "prio rdac"), "", "prio rdac (built in)"),
        (device("path_grouping_policy multibus"), "", "multibus (built in)"),
        (device("path_grouping_policy multibus", "detect_pgpolicy yes"), "", "group_by_prio (detected)"),
    ],
)
def test_each_setting_has_its_origin(tmp_path, loaded, file, words):
    host = Host(tmp_path)
    host.loaded += loaded
    host.write("etc/multipath/conf.d", **{"local.conf": file})
    assert words in host.notes(SETTINGS)


@pytest.mark.parametrize(
    ("tpgs", "lines", "words"),
    [
        (0, ["prio alua"], "prio const (fallback without ALUA)"),
        (0, ["prio alua", "detect_pgpolicy yes", "path_grouping_policy multibus"], "multibus (built in)"),
        (0, ["prio sysfs", "detect_pgpolicy yes"], "group_by_prio (detected); prio sysfs (built in)"),
        (0, ["path_grouping_policy group_by_tpg"], "failover (fallback without ALUA)"),
        (0x10, ["path_grouping_policy group_by_tpg"], "group_by_tpg (built in)"),
        (0x10, ["path_grouping_policy group_by_tpg", "detect_prio no"], "failover (fallback without ALUA)"),
        (0x10, ["prio ontap", "hardware_handler 0"], "prio alua (detected)"),
    ],
)
def test_the_prioritizer_and_the_grouping_depend_on_whether_the_disk_has_alua(tmp_path, tpgs, lines, words):
    host = Host(tmp_path, priorities=(50, 10) if tpgs else (1, 1))
    for directories in host.directories:
        (directories[0] / "inquiry").write_bytes(bytes([0, 0, 6, 2, 91, tpgs]))
    host.loaded += device(*lines)
    assert words in host.notes(SETTINGS)


@pytest.mark.parametrize(("detect", "count"), [("yes", 2), ("no", 1)])
def test_pure_has_a_note_unless_detection_is_off(tmp_path, detect, count):
    host = Host(tmp_path)
    host.map = replace(host.map, vend="PURE", prod="FlashArray")
    host.loaded += device(f"detect_prio {detect}", "failback immediate", model=host.map.device)
    assert len(host.results(SETTINGS, Note)) == count and host.verdict(SETTINGS) == {Examined}


@pytest.mark.parametrize(
    ("setting", "words"), [("detect_prio yes", "detect_prio is on"), ("failback manual", "failback is manual"), ("failback immediate", "")]
)
def test_only_unusual_settings_are_shown_without_verbose(tmp_path, setting, words):
    host = Host(tmp_path)
    host.map = replace(host.map, vend="PURE", prod="FlashArray")
    host.loaded += device("detect_prio no", "failback immediate", model=host.map.device) + device(setting, model=host.map.device)
    notes = [*host.results(SETTINGS, Note), *host.results(TIMES, Note)]
    assert [note.text[: len(words)] for note in notes if not isinstance(note, DetailNote)] == ([words] if words else [])


@pytest.mark.parametrize(
    ("loaded", "is_off"),
    [
        (DEFAULTS, False),
        (DEFAULTS.replace("recheck_wwid yes", "recheck_wwid no"), True),
        (DEFAULTS.replace("recheck_wwid yes", ""), True),
        (DEFAULTS + "overrides {\nrecheck_wwid no\n}\n", True),
    ],
)
def test_it_is_a_note_and_no_warning_that_recheck_wwid_is_off(tmp_path, loaded, is_off):
    host = Host(tmp_path)
    host.loaded = loaded
    shown = [note.text for note in host.results(SETTINGS, Note) if not isinstance(note, DetailNote)]
    assert any(text.startswith("recheck_wwid is off") for text in shown) == is_off
    assert host.verdict(SETTINGS) == {Examined}


def test_each_array_and_each_lun_with_its_own_value_has_its_own_settings():
    loaded = 'devices {\ndevice {\nvendor "ACME"\nproduct "X"\nfailback 7\n}\n}\nmultipaths {\nmultipath {\nwwid c\nfailback 9\n}\n}\n'
    maps = [Map(uuid=wwid, vend=vendor, prod="X") for wwid, vendor in (("a", "ACME"), ("b", "OTHER"), ("c", "ACME"), ("d", "ACME"))]
    origins = SettingOrigins(DaemonSnapshot(1, read_conf(loaded), Topology(tuple(maps)), {}), {}, complete=True)
    failbacks = [setting.value for mpath in maps for setting in origins.of(mpath).settings if setting.keyword == "failback"]
    assert failbacks == ["7", "manual", "9", "7"]


def test_a_lun_that_multipathd_ignores_is_named_unless_the_kernel_has_its_map(tmp_path):
    host = Host(tmp_path)
    assert not host.notes("paths-without-map")
    host.map, host.cell = None, sees(paths=0)
    assert [note.luns for note in host.results("paths-without-map", Note)] == [[A]]
    host.write("sys/block/sda/holders/dm-0/dm", uuid="mpath-another-notation")
    assert not host.notes("paths-without-map")


@pytest.mark.parametrize(("name", "facts"), FAILOVER_SAMPLES.items())
def test_the_golden_cells_are_readable(name, facts):
    file = Path(__file__).parents[3] / f"data/golden/audit_failover-1/{name}.cell"
    reading = read_facts(msgspec.msgpack.decode(file.read_bytes(), type=Cell), type(facts))
    assert msgspec.json.encode(reading.facts) == msgspec.json.encode(facts)
