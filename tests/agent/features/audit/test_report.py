"""What the report says about its own extent: the verdict, the examined objects, the gaps and --strict."""

import asyncio
import dataclasses
import json
import re
from dataclasses import replace

import pytest

from agent.cli.commands.audit import outline
from agent.cli.commands.audit.diagram import MAX_DRAWN_NODES, san_svg
from agent.cli.commands.audit.page import report_page
from agent.cli.commands.audit.text import records
from agent.cluster.san.caveats import caveat
from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.checks.core.objects import NO_WORKING_PATH
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.diagnosed import DOCTOR_CHECK
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.facts.files import FileReader
from agent.features.audit.model.check import Check, DetailNote, Examined, NotChecked, Note, Warn
from agent.features.audit.report.document import report_json
from apply.cells.audit.boot import BootFacts, BootLunFacts, Login, Logins, LunGroup
from apply.cells.audit.boot_disks import DiskClaimFacts, InitramfsFacts
from apply.cells.audit.failover import FailoverFacts
from apply.cells.audit.files import FileFacts
from apply.cells.audit.names import NameFacts, UsedName
from apply.cells.audit.peers import PeerFacts
from apply.cells.audit.proxmox import ProxmoxFacts
from apply.cells.audit.usable import UsableFacts
from apply.cells.multipath_map import no_paths
from scripts.cluster.san import SimulatedSan
from store.codes.audit.boot import MAP_NOT_PERSISTENT, OUTAGE_TOLERANCE, RECORD_WITHOUT_SESSION, SESSION_NOT_PERSISTENT
from store.codes.audit.failover import ARRAY_SETTINGS
from store.codes.audit.files import NAME_WITHOUT_MAP
from store.codes.audit.usable import FILE_SYSTEM_ERRORS, IO_FAILING
from store.codes.entry import Effect
from store.codes.maps import PATH_FAILED
from store.health.cells import MULTIPATH_MAP, Cell
from tests.agent.api.schema_check import SchemaCheck
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS, virtual_cluster
from tests.agent.features.audit.evidence import evidence_of
from tests.agent.features.audit.reports import BY_CODE, host, screen

LATE = caveat("test", "late", "Repeat the audit")
SESSION = BootFacts(logins=[Logins("192.0.2.1:3260", "default", Login.AUTOMATIC, targets=["iqn.a", "iqn.b"])])


def lun(wwid, state="healthy", usable=1, path_id="fc:1>a"):
    paths, path = {**no_paths(), "usable": usable, "visible": 2}, {"id": path_id, "class": "active" if usable else "failed"}
    return Cell(MULTIPATH_MAP, wwid, state, (), {"paths": paths, "path_list": [path]})


def check(code, *results, **fields):
    return Check(code, "it is sound", "", lambda _: results, BY_CODE[code].objects, Effect.NONE, Effect.NONE)._replace(**fields)


def report_of(evidence, *checks, **options):
    outcomes = [run_check(item, evidence, Acceptances({})) for item in checks]
    return report_json(outcomes, evidence, cluster="san", refreshed=True, **options)


def result_of(item, **nodes):
    [result] = report_of(evidence_of(**nodes), item)["checks"]
    return result["status"], result["examined"]


def test_a_check_has_no_default_for_its_objects_and_its_effects():
    assert {"objects", "failover", "reboot"} <= set(Check._fields) - set(Check._field_defaults)


def test_a_check_without_an_object_is_not_applicable():
    sessions = BY_CODE[SESSION_NOT_PERSISTENT]
    assert result_of(BY_CODE[RECORD_WITHOUT_SESSION], n1=host(lun("a")), n2=host(boot=SESSION)) == ("passed", 2)
    report = report_of(evidence_of(n1=host(lun("a"))), sessions)
    assert "1 check not applicable" in screen(report) and "check passed" not in screen(report)
    assert next(records(report))[:2] == [SESSION_NOT_PERSISTENT, "passed"]


def test_a_check_counts_only_the_objects_that_it_has_examined():
    nodes = {"n1": host(lun("a"), lun("b")), "n2": host(lun("a"))}
    assert result_of(check(MAP_NOT_PERSISTENT), **nodes) == ("passed", 0)
    counted = check(MAP_NOT_PERSISTENT, Examined("n1", 5), Examined("n2", 7))
    assert result_of(counted, **nodes) == ("passed", 12)
    assert report_of(replace(evidence_of(**nodes), skipped={"n2": LATE}), counted)["checks"][0]["examined"] == 5


@pytest.mark.parametrize(("code", "field"), [(IO_FAILING, "unchecked_io"), (FILE_SYSTEM_ERRORS, "unchecked_file_systems")])
@pytest.mark.parametrize(("unchecked", "count"), [({}, 2), ({"x": ["a"]}, 1), ({"x": []}, 0)])
def test_an_unchecked_map_is_not_counted(code, field, unchecked, count):
    cells = host(lun("a"), lun("b"), UsableFacts(**{field: unchecked}))
    assert result_of(BY_CODE[code], n1=cells) == ("not-checked" if unchecked else "passed", count)


def test_a_doubtful_name_is_not_counted():
    [names] = (item for item in CHECKS if item.code == NAME_WITHOUT_MAP)
    facts = NameFacts([UsedName("a", map="a"), UsedName("b", doubt="it may be a volume")])
    assert result_of(names, n1=host(facts)) == ("not-checked", 1)


@pytest.mark.parametrize(("state", "reason"), [("failed", NO_WORKING_PATH.why), ("unknown", "the state of the map is unknown")])
@pytest.mark.parametrize("code", [item.code for item in CHECKS if item.objects.noun in ("map", "LUN attachment", "disk")])
def test_no_check_passes_for_a_lun_without_a_working_path(code, state, reason):
    facts = (BootLunFacts([LunGroup(60, luns=["b"])]), DiskClaimFacts(examined=["b"]), ProxmoxFacts())
    path_id = "fc:1>a"
    if code == "single-interface":  # it examines only iSCSI, and first needs the session's link
        path_id = "iscsi:10.0.1.11>10.0.1.10:3260,1,iqn.a"
        reason = "the physical link of host port 10.0.1.11 is unknown"
    cells = host(lun("b", state, 0, path_id), *facts, FailoverFacts(), FileFacts(), PeerFacts(), UsableFacts())
    [result] = report_of(evidence_of(n1=cells), BY_CODE[code]._replace(compares_nodes=False))["checks"]
    assert (result["status"], result["examined"]) == ("not-checked", 0)
    assert (reason, ["b"]) in [(gap["reason"], gap["luns"]) for gap in result["not_checked"]]


@pytest.mark.parametrize(
    ("cells", "verdict"),
    [
        (host(), "nothing-to-check"),
        (host(daemon="not-installed"), "nothing-to-check"),
        (host(daemon="down"), "not-checked"),
        (host(boot=BootFacts(iscsi_unknown="unreadable")), "not-checked"),
        (host(boot=SESSION), "passed"),
    ],
)
def test_there_is_nothing_to_check_only_if_that_is_known(cells, verdict):
    report = report_of(evidence_of(n1=cells), check(SESSION_NOT_PERSISTENT))
    assert (report["verdict"], report["summary"]["passed"]) == (verdict, verdict == "passed")


@pytest.mark.parametrize(("nodes", "skipped"), [({"n1": host()}, {"n2": LATE}), ({}, {})], ids=["skipped node", "no node"])
def test_a_node_that_was_not_examined_may_have_something_to_check(nodes, skipped):
    evidence = dataclasses.replace(evidence_of(**nodes), skipped=skipped)
    assert report_of(evidence, check(SESSION_NOT_PERSISTENT))["verdict"] == "not-checked"


def test_the_worst_finding_is_first_and_is_titled_as_the_fault():
    checks = (
        check(SESSION_NOT_PERSISTENT, Warn("n1", "x")),
        check(DOCTOR_CHECK.code, Warn("n1", "y", broken=True, cause=PATH_FAILED)),
        check(IO_FAILING, Warn("n1", "z", broken=True)),
    )
    first, *others = outline.faults(report_of(evidence_of(n1=host(lun("a"))), *checks), accepted=False)
    assert (first.label, first.code) == ("error", IO_FAILING)
    assert [fault.title for fault in others] == ["A path has failed", "An iSCSI session would not be logged in again after a reboot"]


def test_only_notes_on_a_sound_setup_need_verbose():
    visible = [{"wwid": "unmapped", "paths": 2}, {"wwid": "single", "paths": 1}, {"wwid": "a", "paths": 2}]
    details = check(OUTAGE_TOLERANCE, DetailNote("n1", "60 s")), check(ARRAY_SETTINGS, DetailNote("n1", "a setting"), Note("n1", "odd"))
    report = report_of(evidence_of(n1=host(lun("a"), visible=visible)), *CHECKS, *details)
    assert re.findall(r"note {9}(.*?):", screen(report)) == ["unmapped on n1", "n1"]
    assert all(text in form for text in ("60 s", "a setting") for form in (screen(report, verbose=True), report_page(report)))


@pytest.mark.parametrize("boot", [BootFacts(), SESSION])
def test_every_form_ends_with_the_blind_spots_that_apply(boot):
    report = report_of(evidence_of(n1=host(lun("a"), boot=boot)), check(IO_FAILING))
    assert ("chap" in [spot["topic"] for spot in report["cannot_see"]]) == (boot is SESSION)
    last = report["cannot_see"][-1]["text"]
    assert last not in screen(report) and screen(report).count("cannot see") == 1
    assert screen(report, verbose=True).endswith(last) and last in list(records(report))[-1] and last in report_page(report)[-200:]


@pytest.mark.parametrize("boots_from_map", [False, True])
def test_other_kernels_are_a_blind_spot_of_a_host_that_boots_from_a_lun(boots_from_map):
    report = report_of(evidence_of(n1=host(lun("a"), InitramfsFacts(boots_from_map))), check(IO_FAILING))
    assert ("boot-lun" in [spot["topic"] for spot in report["cannot_see"]]) == boots_from_map


@pytest.mark.parametrize(
    ("item", "daemon", "blocks"),
    [
        (check(MAP_NOT_PERSISTENT, NotChecked("n1", "x"), reboot=Effect.NEEDED), "running", True),
        (check(MAP_NOT_PERSISTENT, NotChecked("n2", "x"), reboot=Effect.NEEDED), "running", False),
        (check(MAP_NOT_PERSISTENT, NotChecked("n1", "x")), "running", False),
        (check(MAP_NOT_PERSISTENT, NotChecked("n1", "x"), reboot=Effect.NEEDED), "not-installed", False),
        (check(SESSION_NOT_PERSISTENT, NotChecked("n1", "x"), reboot=Effect.NEEDED), "not-installed", True),
    ],
)
def test_strict_needs_the_checks_for_a_reboot_that_apply_to_this_host(item, daemon, blocks):
    evidence = evidence_of(n1=host(boot=SESSION, daemon=daemon), n2=host())
    assert bool(outline.blocking_checks(report_of(evidence, item, strict_node="n1"))) == blocks
    late = replace(evidence, skipped={"n1": LATE})
    assert bool(outline.blocking_checks(report_of(late, item, strict_node="n1"))) == (item.reboot is Effect.NEEDED)


def test_strict_fails_if_the_logins_cannot_be_read():
    report = report_of(evidence_of(n1=host(boot=BootFacts(iscsi_unknown="unreadable"))), *CHECKS, strict_node="n1")
    assert SESSION_NOT_PERSISTENT in outline.blocking_checks(report)


def test_the_diagram_folds_many_equal_nodes_but_not_one_that_differs():
    names = [f"<n{number}>" for number in range(MAX_DRAWN_NODES + 2)]
    links = [{"node": name, "host_port": f"{name}/p", "array_port": "a", "state": "up"} for name in names]
    links = [link | {"paths_down": 0, "dead_lun_paths": 0} for link in links]
    links[3]["paths_down"] = 1
    links[4] |= {"paths_down": 1, "dead_lun_paths": 1}
    svg = san_svg({"parts": [], "links": links})
    assert re.findall('<path class="(.*?)"', svg) == ["up", "down"] and "&lt;n3&gt;</text>" in svg and "<n" not in svg


@pytest.fixture
def cluster():
    with virtual_cluster() as cluster:
        SimulatedSan(cluster.directory, 2, guests=True).write()
        for name in ("n1", "n2"):
            wwids = re.findall('wwid = "(.*)"', (cluster.directory / name / "luns.toml").read_text())
            (cluster.directory / name / "etc/wwids").write_text("".join(f"/{wwid}/\n" for wwid in wwids))
        with cluster.running():
            cluster.wait(2 * POLL_SECONDS)
            yield cluster


def slow_down_files(monkeypatch, seconds):
    read = FileReader.read

    async def read_slowly(reader, requested):
        await asyncio.sleep(seconds)
        return await read(reader, requested)

    monkeypatch.setattr(FileReader, "read", read_slowly)


@pytest.mark.slow
def test_the_page_has_the_inventory_the_diagram_and_the_times(cluster, tmp_path):
    output = cluster.run("audit", "--html", str(tmp_path / "a.html")).stdout
    assert output.splitlines()[4] == "Examined: 2 nodes, 1 array, 12 LUNs, 24 maps, 96 paths, 12 guests"
    report, page = cluster.get("/v1/audit?inventory=1&strict=1"), (tmp_path / "a.html").read_text()
    assert SchemaCheck().response("GET", "/v1/audit", report) == []
    assert all(f">{entry['wwid']}</td>" in page for entry in report["inventory"]["luns"])
    assert page.count('<path class="up"') == 8 and "Failover and outage times" in page


@pytest.mark.slow
def test_the_command_waits_for_slow_nodes_and_says_once_that_one_is_late(cluster, monkeypatch):
    slow_down_files(monkeypatch, 25)
    result = cluster.run("audit", "-v")
    assert "Waiting for the facts of n1, n2" in result.stderr and "passed       local-file-broken" in result.stdout
    monkeypatch.setattr("agent.host.health.link_ages.LinkAgeTracker.read_requests", lambda *_: False)
    monkeypatch.setattr("agent.cli.commands.audit.group.MAX_WAITS", 2)
    assert cluster.run("audit").stdout.partition("Examined")[2].count("did not read its facts again") == 1


@pytest.mark.slow
@pytest.mark.usefixtures("checked_steps")
def test_strict_examines_this_host_in_maintenance(cluster, monkeypatch):
    cluster.run("node", "maintenance", "n1", "on", "--reason", "reboot")
    cluster.run("audit", "--strict")
    assert cluster.run("audit", "--strict", "--no-refresh", check=False).returncode == 2
    file = cluster.directory / "n1/etc/conf.d/local.conf"
    file.write_text("defaults {\n no_path_retrys 18\n}\n")
    assert [cluster.run("audit", *words, check=False).returncode for words in ((), ("--strict",))] == [0, 1]
    file.unlink()
    unchecked = check(MAP_NOT_PERSISTENT, NotChecked("n1", "unreadable"), reboot=Effect.NEEDED)
    monkeypatch.setattr("agent.features.audit.report.cluster.CHECKS", (*CHECKS, unchecked))
    result = cluster.run("audit", "--strict", "--json", check=False)
    assert (result.returncode, json.loads(result.stdout)["strict"]) == (1, {"node": "n1", "not_checked": [MAP_NOT_PERSISTENT]})
    assert "`pathmesh audit --strict` on n1" in cluster.run("audit", "--strict", on="n2").stdout
