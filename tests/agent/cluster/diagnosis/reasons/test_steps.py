"""From a node's verdicts to its cell, and from the cells of all nodes to one next step."""

import re
from pathlib import Path

import msgspec
import pytest

from agent.cluster.diagnosis.grouped.group import Group as FindingGroup
from agent.cluster.diagnosis.grouped.reason_choice import choose_step, without_guesses
from agent.cluster.diagnosis.outages import NO_OUTAGES, Outage, Outages
from agent.cluster.diagnosis.reasons.lookup import Reasons
from agent.cluster.diagnosis.reasons.wording import NAMES, STEPS
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import Group, PathState, Pattern, SanNode, SanPath
from agent.cluster.san.ports import path_ends
from apply.cells.path_reasons import MAX_ENTRIES, PATH_REASONS_CELL, DownPaths, ListedDevice, PathReasons, Reason
from apply.health.reasons.suspects import Examined, Suspect, SuspectMap, path_reasons, suspects_of
from apply.health.reasons.table import FoundReason, NetworkEvidence, TransportEvidence, find_reason
from scripts.golden.host.path_reasons import REASONS
from store.codes.finding import Subject, finding
from store.codes.maps import ALL_PATHS_FAILED, FLAPPING, NOT_VISIBLE, PATH_FAILED, PATH_LOST, PATH_REASSIGNED, WRONG_DISK
from store.health.cells import MULTIPATH_MAP, SAN_LINKS, Cell
from store.health.matrix import RollUp, Row

PATH = "iscsi:10.0.1.11>10.0.1.200:3260,1,iqn.2001-05.com.example:array"
ENDS = path_ends(PATH)
SILENT, REFUSED = Examined(FoundReason("portal-silent")), Examined(FoundReason("lun-refused"), "3:0:0:1")
DEVICE = ListedDevice("a", "sdb", "3:0:0:1")


def report(*results):
    """Return the cell's content for the LUNs 0, 1 and so on, whose paths over one link have these results."""
    return path_reasons([(Suspect(SuspectMap(str(lun)), PATH, "sdb"), result) for lun, result in enumerate(results)], path_ends)


def reasons_by_lun(*results):
    paths = Reasons(San(()), {"n1": report(*results)}).of_link(Link("n1", *ENDS), set(map(str, range(len(results)))))
    return [reason for _, reason in sorted((int(lun), item.entry.reason) for item in paths for lun in item.luns)]


def test_equal_reasons_are_one_entry_however_many_luns_have_them():
    assert report(SILENT) == report(*[SILENT] * 2000) and len(report(SILENT).paths) == 1
    assert report(None, None) == PathReasons([])


def test_no_lun_gets_the_reason_of_another():
    assert reasons_by_lun(REFUSED, None, *[SILENT] * 20) == ["lun-refused", "", *["portal-silent"] * 20]
    for other in (REFUSED, None):
        results = [other] * 10 + [SILENT] * 20
        for result, reason in zip(results, reasons_by_lun(*results), strict=True):
            assert reason in ("", result and result.verdict.reason)


def test_the_limit_omits_whole_links():
    links = [PATH.replace(".200:", f".{100 + number}:") for number in range(MAX_ENTRIES)]
    results = [(Suspect(SuspectMap("a"), link), SILENT) for link in links] + [(Suspect(SuspectMap("b"), links[-1]), REFUSED)]
    assert len(path_reasons(results, path_ends).paths) == MAX_ENTRIES - 1


@pytest.mark.parametrize(("detail", "is_doubted"), [({}, False), ({"wrong_devices": ["sdc"]}, True), ({"flags": [WRONG_DISK]}, True)])
def test_a_map_that_may_lead_to_another_disk_is_doubted(detail, is_doubted):
    paths = [{"id": PATH, "class": "failed"}, {"id": "other", "class": "active"}]
    [suspect] = suspects_of(Cell(MULTIPATH_MAP, "a", "degraded", (), {"path_list": paths, **detail}, {"devs": {PATH: "sdb"}}))
    assert (suspect.dev, suspect.map.is_doubted) == ("sdb", is_doubted)


def step(entries, *codes, working=(), hint="", outages=NO_OUTAGES, elsewhere=(), ends=ENDS):
    """Return the step of a problem of the LUN `a`, whose path is down on the nodes that have an entry or None."""
    states = dict.fromkeys(entries, PathState.FAILED) | dict.fromkeys(working, PathState.WORKING)
    san = San(SanNode(name, (Group(Pattern((SanPath(*ends, state),)), frozenset("a")),)) for name, state in states.items())
    reports = {name: PathReasons([DownPaths(*ends, rest=True, **entry)]) for name, entry in entries.items() if entry}
    lead, *symptoms = (finding(code, hint=hint, about=Subject.LUN, ids=["a"], nodes=list(entries)) for code in codes or [PATH_FAILED])
    group = FindingGroup("0000000a", leads=[lead], symptoms=symptoms)
    row = Row(MULTIPATH_MAP, "a", RollUp.DEGRADED, {}, tuple(finding(code, ids=["a"], nodes=["n9"]) for code in elsewhere))
    return choose_step(group, dict.fromkeys(entries, ("a",)), Reasons(san, reports), outages, {"a": row})


def test_one_node_is_blamed_only_after_the_others_have_had_time_to_notice():
    lasting = {"reason": "portal-silent", "lasting": True}
    assert step({"n1": {"reason": "portal-silent"}}, working=["n2"]).key == "portal-silent.recent"
    assert step({"n1": lasting}, working=["n2"]).key == "portal-silent.alone"
    assert step({"n1": lasting, "n2": None}).key == step({"n1": lasting}).key == "portal-silent"


@pytest.mark.parametrize("entry", [{"reason": "left-fabric"}, {"reason": "portal-silent"}, {"candidates": ["no-link", "left-fabric"]}])
def test_nobody_is_sent_to_an_array_port_that_other_nodes_still_use(entry):
    recent, of_all = step({"n1": entry}, working=["n2"]), step({"n1": entry})
    assert recent.key == f"{of_all.key}.recent" and not re.search("array port|that port", STEPS[recent.key][1])
    assert recent.fact == of_all.fact, "an incident records the fact, which must stay true if the other nodes follow"


@pytest.mark.parametrize(("ports", "key"), [(["0xc0"], "left-fabric"), (["0xc0", "0xc1"], "left-fabric.several")])
def test_several_array_ports_are_named_in_the_plural(ports, key):
    links = [path_ends(f"fc:0xa>{port}") for port in ports]
    san = San([SanNode("n1", (Group(Pattern(tuple(SanPath(*ends, PathState.FAILED) for ends in links)), frozenset("a")),))])
    reasons = Reasons(san, {"n1": PathReasons([DownPaths(*ends, rest=True, reason="left-fabric") for ends in links])})
    group = FindingGroup("0000000a", leads=[finding(PATH_FAILED, about=Subject.LUN, ids=["a"], nodes=["n1"])])
    assert choose_step(group, {"n1": ("a",)}, reasons, NO_OUTAGES, {"a": Row(MULTIPATH_MAP, "a", RollUp.DEGRADED, {}, ())}).key == key


def test_a_step_for_one_host_points_to_the_paths_that_it_does_not_repair():
    chosen = step({"n1": {"candidates": ["tcp-dropped", "login-refused"]}, "n2": {"reason": "iscsid-stopped"}})
    assert (chosen.key, chosen.values["nodes"], chosen.has_others) == ("iscsid-stopped", "n2", True)
    assert "`pathmesh status 0000000a`" in chosen.text


def test_a_warning_against_restoring_the_paths_takes_precedence():
    entries = {"n1": {"reason": "device-offline", "remedy": "set-running", "devices": [DEVICE]}}
    assert step(entries).key == step(entries, PATH_LOST).key == "device-offline.set-running"
    assert step(entries, PATH_FAILED, WRONG_DISK) is None
    assert step(entries, hint="Do not restore the paths") is None


def test_no_device_is_revived_if_another_node_suggests_that_its_lun_is_gone():
    entries = {"n1": {"reason": "device-offline", "remedy": "set-running", "devices": [DEVICE]}}
    assert step(entries, elsewhere=[PATH_FAILED]).key == "device-offline.set-running"
    assert step(entries, elsewhere=[PATH_REASSIGNED]).key == step(entries, elsewhere=[NOT_VISIBLE]).key == "device-offline"
    assert step({**entries, "n2": {"reason": "lun-refused"}}).key == "device-offline"


def test_only_a_part_that_is_down_takes_a_path_from_another_problem():
    entries = {"n1": {"reason": "requests-too-large", "devices": [DEVICE]}}
    part = Outage("port", "", "", ("port",), 2, 1, ("b",), ("n1",), frozenset({("n1", *ENDS)}))
    assert step(entries, outages=Outages([part])) is None
    assert step(entries, outages=Outages([part._replace(sick=True, flapping=True)])).key == "requests-too-large"


def step_of_part(reason_by_port, shared):
    """Return the step of a part with one link to each of these ports. The links to the `shared` ports have another cause too."""
    links = {port: path_ends(f"fc:0xa>{port}") for port in reason_by_port}
    san = San([SanNode("n1", (Group(Pattern(tuple(SanPath(*ends, PathState.FAILED) for ends in links.values())), frozenset("a")),))])
    report = PathReasons([DownPaths(*links[port], rest=True, reason=reason) for port, reason in reason_by_port.items()])
    part = Outage("part", "", "", ("part",), 2, 1, ("a",), ("n1",), frozenset(("n1", *ends) for ends in links.values()))
    other = part._replace(id="other", links=frozenset(("n1", *links[port]) for port in shared))
    group = FindingGroup("0000000a", outage=part)
    return choose_step(group, {"n1": ("a",)}, Reasons(san, {"n1": report}), Outages([part, other]), {})


def test_a_part_does_not_get_the_step_of_another_part_that_shares_its_links():
    reasons = {"0xc0": "no-link", "0xc1": "left-fabric"}
    chosen = step_of_part(reasons, shared=["0xc0"])
    assert (chosen.key, chosen.has_others) == ("left-fabric", False)
    assert step_of_part(reasons, shared=["0xc0", "0xc1"]).key == step_of_part(reasons, shared=[]).key == "no-link"
    assert step_of_part({"0xc0": "no-link", "0xc1": ""}, shared=["0xc0"]) is None
    assert step_of_part(dict.fromkeys(reasons, "left-fabric"), shared=["0xc0"]).key == "left-fabric.several"


def test_the_switch_is_checked_first_if_several_nodes_have_no_link():
    assert step({"n1": {"reason": "no-link"}, "n2": {"reason": "no-link"}}).key == "no-link.nodes"


def test_one_more_failure_does_not_hide_that_a_path_flaps():
    assert step({"n1": {"reason": "no-link"}}, PATH_FAILED, FLAPPING) is None
    assert step({"n1": {"reason": "no-link", "lasting": True}}, PATH_FAILED, FLAPPING).key == "no-link"
    assert step({"n1": {"reason": "requests-too-large", "devices": [DEVICE]}}, FLAPPING).key == "requests-too-large"


def test_a_path_that_is_logged_in_is_blamed_on_no_part():
    logged_in = {"evidence": ["the iSCSI session is logged in"]}
    assert step({"n1": logged_in}).key == "logged-in.ip"
    assert step({"n1": logged_in, "n2": None}) is None
    assert step({"n1": logged_in, "n2": {"reason": "no-link"}}).key == "no-link"
    assert step({"n1": logged_in}, ALL_PATHS_FAILED) is None, "the usual step says how to restore or retire the LUN"
    assert step({"n1": logged_in}, PATH_FAILED, FLAPPING) is None


@pytest.mark.parametrize("ends", [("fc:2100000000000001", "fc:5200000000000001"), ("sas:0000:01:00.0", "sas:5000000000000001")])
@pytest.mark.parametrize("entry", [{"evidence": ["the device is running"]}, {"candidates": ["no-link", "left-fabric"], "lasting": True}])
def test_only_a_step_for_ip_names_the_mtu_or_a_route(ends, entry):
    assert re.search("MTU|route", step({"n1": entry}, working=["n2"]).text)
    assert not re.search("MTU|route|network", step({"n1": entry}, working=["n2"], ends=ends).text)


def test_a_route_through_another_interface_is_the_first_thing_to_check():
    verdict = find_reason(TransportEvidence(False, uses_tcp=True, interface="eth1", network=NetworkEvidence(detour="eth0")))
    entry = verdict._asdict()
    assert "now uses eth0 instead of eth1" in step({"n1": entry}).text
    assert step({"n1": entry, "n2": {**entry, "detour": ""}}).key == step({"n1": {**entry, "detour": "a`b"}}).key == "candidates"


def test_a_small_request_limit_is_a_candidate_before_it_is_confirmed():
    entries = {"n1": {"candidates": ["lun-refused", "requests-too-large"]}}
    assert step(entries).key == step(entries, PATH_FAILED, FLAPPING).key == "candidates.requests"


@pytest.mark.parametrize(
    "entry",
    [
        {"reason": "of-a-later-version"},
        {"candidates": ["no-route", "of-a-later-version"]},
        {"reason": "device-offline", "remedy": "delete"},
        {"reason": "device-offline", "remedy": "delete", "devices": [ListedDevice("a", "../sda", "3:0:0:1")]},
        {"reason": "interface-disabled", "interface": "-x"},
    ],
)
def test_an_entry_that_is_not_understood_leaves_the_usual_step(entry):
    assert step({"n1": entry}) is None


def test_only_a_cable_that_the_evidence_allows_is_mentioned():
    with_cable = {key.partition(".")[0] for key, sentences in STEPS.items() if "cable" in "".join(sentences)}
    assert with_cable == {"no-link", "router-silent", "portal-silent", "left-fabric"}
    assert "cable" in finding(PATH_FAILED).hint and "cable" not in without_guesses(finding(PATH_FAILED), []).hint


def test_a_command_that_needs_an_agent_is_only_in_the_sentences_that_a_local_audit_omits():
    assert [key for key, sentences in STEPS.items() if re.search(r"\{details\}|`pathmesh ", "".join(sentences))] == []


def test_every_reason_has_a_name_and_a_step():
    assert NAMES.keys() == set(Reason)
    assert STEPS.keys() >= set(Reason)


def test_the_golden_cell_is_readable():
    cell = msgspec.msgpack.decode((Path(__file__).parents[4] / "data/golden/path_reasons-1/reasons.cell").read_bytes(), type=Cell)
    assert cell.key == PATH_REASONS_CELL == (SAN_LINKS, "reasons")
    assert msgspec.json.encode(cell.read(PathReasons).paths[2]) == msgspec.json.encode(REASONS.paths[2])
    assert [entry.reason for entry in cell.read(PathReasons).paths] == ["no-link", "", "requests-too-large", ""]
