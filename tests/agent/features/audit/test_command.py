"""`pathmesh audit` with an agent on a simulated host, and without an agent."""

import csv
import json

import pytest

from agent.base.statedir.bootstrap import init_cluster
from agent.cluster.problems.collector import OwnFindings
from agent.features.audit.checks.core.objects import MAPS
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.model.check import Check, Warn
from agent.features.audit.report import local
from agent.features.audit.report.cluster import audit_report_json
from store.codes.audit.files import FOREIGN_DISK_CLAIMED
from store.codes.cluster import CATCHING_UP
from store.codes.entry import Effect
from store.codes.finding import finding
from tests.agent.features.audit.commands import checks, run
from tests.agent.features.audit.conf_sections import WWID, device, section
from tests.agent.problems_of import alert_collector
from tests.apply.volumes.disk_host import DiskHost
from tests.support.nodes import LiveNode, make_settings

LUNS = f'[[lun]]\nwwid = "{WWID}"\nvendor = "DellEMC"\nproduct = "ME5"\nsize_bytes = 67108864\n' + "".join(
    f'[[lun.path]]\ndev = "sd{port}"\nhost_wwpn = "0x2100000e1e00010{port}"\nhost_adapter = "0000:3{port}:00.0"\n'
    f'target_wwnn = "0x208000c0ff3a0000"\ntarget_wwpn = "0x2{port}7000c0ff3a0000"\n'
    for port in "ab"
)
TYPO = section("defaults", "<script> 5")


@pytest.fixture
def node(tmp_path):
    settings = make_settings(tmp_path, multipath={"mode": "monitor"})
    settings.multipath.etc_dir.mkdir()
    (settings.multipath.etc_dir / "wwids").write_text(f"/{WWID}/\n")
    init_cluster(settings, "n1", "san")
    with LiveNode(settings, luns=LUNS) as live:
        live.get("/v1/audit")  # waits for a poll
        yield live


def test_a_weakness_warns_only_in_the_audit_until_it_is_accepted_or_cured(node, tmp_path):
    settings, file = node.settings, tmp_path / "etc/conf.d/local.conf"
    assert checks(settings)["local-file-broken"]["status"] == "passed"
    file.write_text(TYPO)
    assert "--refresh" in run(settings, "audit", "--no-refresh")
    [warning] = checks(settings, status=1)["local-file-broken"]["warnings"]
    assert node.get("/v1/status")["findings"] == []
    assert 'pathmesh_audit_warnings{cluster="san",code="local-file-broken",node="n1"} 1.0' in run(settings, "metrics")
    rows = csv.DictReader(run(settings, "audit", "-o", "csv", status=1).splitlines())
    assert [row for row in rows if warning["id"] in row.values() and warning["cure"] in row.values()]
    assert warning["evidence"] in run(settings, "audit", "--html", tmp_path / "a.html", status=1)
    page = (tmp_path / "a.html").read_text()
    assert "&lt;script&gt;" in page and not any(text in page for text in ("<script", "src=", "href="))

    run(settings, "audit", "accept", warning["id"], status=2)
    assert "no warning" in run(settings, "audit", "accept", warning["id"], "nothing", "--reason", "x", status=1)
    run(settings, "audit", "accept", warning["id"], "--reason", "x", "--dry-run")
    run(settings, "audit", status=1)
    run(settings, "audit", "accept", warning["id"], "--reason", "on purpose")
    file.write_text("# another line number\n" + TYPO)
    assert "accepted: on purpose" in run(settings, "audit")
    assert warning["id"] not in str(json.loads(run(settings, "dump"))["audit"])
    file.unlink()
    assert f"accepted, but not present now: {warning['id']}" in run(settings, "audit")
    run(settings, "audit", "accept", "--revoke", warning["id"])
    file.write_text(TYPO)
    run(settings, "audit", status=1)


@pytest.mark.parametrize("luns", [[WWID], []])
def test_something_broken_is_a_problem_everywhere_until_it_is_accepted(node, monkeypatch, luns):
    results = [Warn("n1", "it is broken", luns=luns, broken=True)]
    broken = Check(FOREIGN_DISK_CLAIMED, "", "", lambda _: results, MAPS, Effect.NONE, Effect.NONE, in_status=True)
    for module in ("report.status_problems", "report.cluster"):
        monkeypatch.setattr(f"agent.features.audit.{module}.CHECKS", [broken if check.code == broken.code else check for check in CHECKS])

    def alerts():
        return [problem.finding.code for problem in node.run(alert_collector(node.node).collect()).problems]

    [warning] = checks(node.settings, status=1)[broken.code]["warnings"]
    assert "it is broken" in run(node.settings, "status")
    assert f"it is broken ({broken.code})" in run(node.settings, "check", *(["--lun", WWID] if luns else []), status=1)
    assert alerts() == [broken.code]
    run(node.settings, "audit", "accept", warning["id"], "--reason", "passive node")
    run(node.settings, "check")
    assert alerts() == []


def test_a_failed_path_fails_the_audit_with_and_without_an_agent(node, tmp_path):
    (tmp_path / "luns.toml").write_text(LUNS + 'state = "offline"\n')
    node.ask_host("fail path sdb")
    for options in ((), ("--local",)):
        assert "(path-failed)" in str(checks(node.settings, *options, status=1)["host-problem"]["warnings"])


def unchecked(node, **options):
    """Return the reasons for which a check that otherwise passes was not made."""
    report = node.run(audit_report_json(node.node.problems, node.node.host, "san", **options))
    [check] = (check for check in report["checks"] if check["code"] == "local-file-broken")
    assert check["status"] == ("not-checked" if check["not_checked"] else "passed")
    return " ".join(item["reason"] for item in check["not_checked"])


def test_a_node_that_does_not_refresh_its_facts_passes_no_check(node, monkeypatch):
    assert not unchecked(node, refresh=True)
    monkeypatch.setattr("agent.features.audit.report.refresh.answers_to", lambda *_: {})
    assert "did not read its facts again" in unchecked(node, refresh=True)


def test_a_node_with_a_stale_view_passes_no_check(node, monkeypatch):
    assert not unchecked(node, refresh=False)
    monkeypatch.setattr(node.node.problems, "own", lambda: OwnFindings([finding(CATCHING_UP)]))
    assert CATCHING_UP in unchecked(node, refresh=False)


def test_an_overlong_file_name_is_an_error_with_its_cause(node, tmp_path):
    file = tmp_path / f"{'x' * 300}.prom"
    for command in ("audit --no-refresh --html", "record", "backup", "restore", "metrics --file"):
        assert "File name too long" in run(node.settings, *command.split(), file, status=1)
    for command in ("config import", "overrides set"):
        assert "File name too long" in run(node.settings, *command.split(), file, status=2)


def test_a_dry_run_shows_the_vendor_and_product_that_a_section_misses(node, tmp_path):
    file = tmp_path / "vendor.conf"
    for product, warns in (("ME4", True), ("ME5", False)):
        file.write_text(device("DellEMC", product))
        for command in (("config", "import"), ("overrides", "set")):
            assert ('reports vendor "DellEMC" and product "ME5"' in run(node.settings, *command, file, "--dry-run")) == warns


def test_the_local_audit_needs_no_agent_and_writes_nothing(node, tmp_path):
    multipath = {name: getattr(node.settings.multipath, name) for name in ("socket", "etc_dir", "program")}
    settings = make_settings(tmp_path / "stranger", multipath=multipath)

    def files():
        return {path: path.stat().st_mtime_ns for name in ("stranger", "etc") for path in (tmp_path / name).rglob("*")}

    before, report = files(), checks(settings, "--local")
    assert (report["local-file-broken"]["status"], report["single-point-of-failure"]["status"]) == ("passed", "not-checked")
    assert "internal error" not in str(report) and files() == before
    assert "audit --local" in run(settings, "audit", status=3)


def test_without_multipath_tools_the_files_are_still_read_and_no_map_passes(tmp_path):
    settings = make_settings(tmp_path)
    report = checks(settings, "--local")
    for code in ("local-file-broken", "foreign-disk-claimed", "host-problem"):
        assert report[code]["status"] == "not-checked" and "not installed" in report[code]["not_checked"][0]["reason"]
    assert "internal error" not in str(report)
    assert {(check["status"], check["examined"]) for check in report.values()} == {("not-checked", 0)}
    assert "Nothing to check" in run(settings, "audit", "--local", "--strict", "--html", tmp_path / "a.html").splitlines()[3]
    (tmp_path / "etc.conf").write_text(TYPO)
    assert checks(settings, "--local", status=1)["local-file-broken"]["status"] == "warning"


@pytest.mark.parametrize("lasts", [True, False])
def test_the_local_audit_reports_a_lasting_use_of_one_path(tmp_path, monkeypatch, lasts):
    settings = make_settings(tmp_path)
    host = DiskHost(settings.simulated_root)
    host.disks("sda sdb")
    host.write("proc/self/mountinfo", "30 1 8:0 / /srv rw - ext4 /dev/sda rw\n")

    async def pause(seconds):
        if not lasts:
            host.mount()

    monkeypatch.setattr(local, "sleep", pause)
    assert ("sda (mounted on /srv) without a map" in run(settings, "audit", "--local", status=int(lasts))) == lasts


@pytest.mark.parametrize(
    ("uuid", "below", "user", "is_doubted"),
    [
        ("LVM-1", "nvme0n1", "mount", True),
        ("LVM-1", "nvme0n1p1", "guest", True),
        ("LVM-1", "sdb", "holder", True),
        ("LVM-1", "nvme0n1", "unreadable", True),
        ("LVM-1", "nvme0n1", "", False),
        ("LVM-1", "sda1", "holder", False),
        ("mpath-36002", "sdb", "holder", False),
    ],
)
def test_the_local_audit_does_not_vouch_for_a_used_volume_on_a_removed_disk(tmp_path, uuid, below, user, is_doubted):
    settings = make_settings(tmp_path)
    host = DiskHost(settings.simulated_root)
    host.disks("sda")
    add_volume(host, uuid, below, user)
    assert doubts_about_volume(settings, "--local") == (["layer-not-persistent", "lun-with-one-path"] if is_doubted else [])


def test_an_agent_that_never_saw_the_removed_disk_does_not_vouch_for_its_volume(node):
    host = DiskHost(node.settings.simulated_root)
    add_volume(host, "LVM-1", "nvme0n1", "holder")
    assert doubts_about_volume(node.settings) == ["layer-not-persistent", "lun-with-one-path"]
    (node.settings.simulated_root / "sys/block/dm-90/holders/md0").unlink()
    assert doubts_about_volume(node.settings) == []


def add_volume(host, uuid, below, user):
    for name, text in {"dev": "253:90", "dm/name": "vg-data", "dm/uuid": uuid, f"slaves/{below}": ""}.items():
        host.write(f"sys/block/dm-90/{name}", text)
    host.write("dev/dm-90")
    if user == "mount":
        host.mount("253:90")
    elif user == "guest":
        host.process(100, "kvm", "dm-90")
    elif user == "holder":
        host.write("sys/block/dm-90/holders/md0")
    elif user == "unreadable":
        (host.root / "proc/self/mountinfo").unlink()


def doubts_about_volume(settings, *options):
    report = checks(settings, *options)
    return sorted(code for code, check in report.items() if "removed a disk below vg-data" in str(check["not_checked"]))


@pytest.mark.parametrize("command", [["accept"], ["audit", "accept"]], ids=" ".join)
def test_accepting_further_kinds_of_fault_keeps_the_first(node, monkeypatch, command):
    settings, present = node.settings, ["a"]
    check = Check(
        FOREIGN_DISK_CLAIMED,
        "",
        "",
        lambda _: [Warn("n1", kind, key="x", faults=kind) for kind in present],
        MAPS,
        Effect.NONE,
        Effect.NONE,
    )
    monkeypatch.setattr("agent.features.audit.report.cluster.CHECKS", [check if item.code == check.code else item for item in CHECKS])

    def warnings(status):
        found = checks(settings, "--no-refresh", status=status)[check.code]["warnings"]
        return {item["evidence"]: (item["id"], bool(item["accepted"])) for item in found}

    name, _ = warnings(1)["a"]
    run(settings, *command, name, "--reason", "first")
    present[:] = "bc"
    assert warnings(1) == {"b": (name, False), "c": (name, False)}
    run(settings, *command, name, "--reason", "second")
    present[:] = "abcd"
    assert warnings(1) == {"a": (name, True), "b": (name, True), "c": (name, True), "d": (name, False)}
    run(settings, *command, "--revoke", name)
    assert set(warnings(1).values()) == {(name, False)}
