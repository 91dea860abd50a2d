"""Paths that exist on the host and that multipathd has not added to their map."""

import pytest
from msgspec.structs import replace

from agent.cluster.diagnosis.grouping import group_findings
from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from apply.config.model import Lun
from apply.health.baseline import Acceptance, Baseline, apply_acceptance
from apply.health.maps.inputs import WrongPaths
from apply.health.outside_paths import find_claimed_paths, identify_outside_paths
from store.health.cells import MULTIPATH_MAP, pack
from store.health.matrix import Expectation, Freshness, RowInputs
from tests.apply.health.maps.views import LEARNED, W, a_map, cell, fc, model, only, poll, view

GIB = 2**30


@pytest.mark.parametrize(
    ("paths", "size", "left_out"),
    [
        (["sda"], 2 * GIB, True),
        (["sda"], GIB, True),  # the map was resized afterwards
        (["sda", "sdb"], 2 * GIB, True),
        (["sda", "sdb"], GIB, False),  # no path is missing, so it may be blacklisted
    ],
)
def test_a_path_that_returned_after_the_lun_grew_is_named(paths, size, left_out):
    found = only(view([a_map(*map(fc, paths))], sizes={W: GIB}, outside_map={W: {"sdc": size}}), baselines=LEARNED)
    assert ("path-left-out" in found.reasons) == left_out
    assert found.detail.get("left_out") == (["sdc"] if left_out else None)


def test_a_left_out_path_is_noticed_although_multipathd_reports_no_change():
    maps = [a_map(fc("sda"), fc("sdb"))]
    quiet = [view(maps, now, sizes={W: GIB}) for now in (0.0, 10.0, 20.0)]
    derived = poll(*quiet, view(maps, 30.0, sizes={W: GIB}, outside_map={W: {"sdc": 2 * GIB}}), baselines=LEARNED)
    assert [cell(each).state for each in derived[-2:]] == ["healthy", "degraded"]


def test_a_larger_disk_with_the_same_generic_wwid_is_no_path_of_the_map():
    wwid = "360000000000000000e00000000010001"
    [derived] = poll(view([a_map(fc("sda"), wwid=wwid)], sizes={wwid: GIB}, outside_map={wwid: {"sdc": 2 * GIB}}))
    assert "path-left-out" not in cell(derived, wwid).reasons


def one_left_out(size=GIB, **changes):
    return view([a_map(fc("sda"))], sizes={W: GIB}, outside_map={W: {"sdb": size}}, **changes)


def hints(reported):
    """Return the hints for a cell of n1, by code."""
    inputs = RowInputs({"n1": {W: pack(reported)}}, {"n1": Freshness.FRESH})
    [row] = diagnosed_rows(MULTIPATH_MAP, inputs, {W: Expectation(frozenset({"n1"}), wanted=True)})
    return {item.code: item.instructions() for item in group_findings(row.findings, str)}


@pytest.mark.parametrize(
    ("identity", "is_left_out", "paths"),
    [
        ("fc:0xb>0xbbbb", True, ["fc:0xb>0xbbbb"]),
        ("fc:0xc>0xcccc", False, None),
        ("fc:0xb>-", True, None),
        ("sas:0000:3b:00.0>0x5000", True, None),
        ("", True, None),
    ],
)
def test_only_a_device_that_is_certainly_another_path_does_not_explain_a_loss(identity, is_left_out, paths):
    found = only(identify_outside_paths(one_left_out(), LEARNED, lambda _dev: identity), baselines=LEARNED)
    assert ("path-left-out" in found.reasons, found.detail.get("left_out_paths")) == (is_left_out, paths)


def test_the_devices_outside_a_complete_map_are_not_identified():
    complete = view([a_map(fc("sda"), fc("sdb"))], sizes={W: GIB}, outside_map={W: {"sdc": GIB}})
    assert identify_outside_paths(complete, LEARNED, pytest.fail) == complete


@pytest.mark.parametrize("is_identified", [True, False])
def test_a_session_whose_device_is_left_out_provides_a_path(is_identified):
    path = "iscsi:10.0.0.1>10.0.0.9:3260,1,iqn.2001-05.com.example:a"
    baselines = {W: Baseline(("fc:0xa>0xaaaa", path))}
    inputs = one_left_out(sessions=(("iqn.2001-05.com.example:a", "10.0.0.9:3260"),))
    found = only(identify_outside_paths(inputs, baselines, lambda _dev: path if is_identified else ""), baselines=baselines)
    assert ("session-without-path" in found.detail["flags"]) != is_identified


@pytest.mark.parametrize("logged_in", [1, 2])
def test_the_session_of_a_left_out_device_is_not_that_of_another_interface(logged_in):
    left_out, lost = (f"iscsi:10.0.0.{host}>10.0.0.9:3260,1,iqn.a" for host in (1, 2))
    baselines = {W: Baseline(("fc:0xa>0xaaaa", left_out, lost))}
    inputs = one_left_out(sessions=logged_in * (("iqn.a", "10.0.0.9:3260"),))
    found = only(identify_outside_paths(inputs, baselines, lambda _dev: left_out), baselines=baselines)
    assert ("session-without-path" in found.detail["flags"]) == (logged_in == 2)


@pytest.mark.parametrize("size", [GIB, 2 * GIB])
@pytest.mark.parametrize(
    ("changes", "advice"),
    [({"retiring": frozenset({W})}, "being retired"), ({"wrong": {W: WrongPaths(reassigned=True)}}, "mapping")],
    ids=["retiring", "another disk"],
)
def test_no_hint_brings_back_a_device_that_must_stay_out(changes, advice, size):
    by_code = hints(only(one_left_out(size, **changes), baselines=LEARNED))
    assert "path-left-out" in by_code
    assert all(advice in hint and "add path" not in hint and "resize" not in hint for hint in by_code.values()), by_code


def test_a_lun_that_grew_while_its_map_had_no_path_is_not_sent_to_a_resize():
    by_code = hints(only(view([a_map()], sizes={W: GIB}, outside_map={W: {"sdb": 2 * GIB}}), baselines=LEARNED))
    for code in ("no-paths", "path-left-out"):
        assert f"-d /dev/sdb | grep -x {W} && multipath {W}`" in by_code[code] and "lun resize" not in by_code[code]


CLAIMED = {"DM_MULTIPATH_DEVICE_PATH": "1", "ID_SCSI_SERIAL": "a"}
LEARNING = model(learn_window_seconds=600)
SDC = "fc:0xc>0xcccc"
ACCEPTED = apply_acceptance(Baseline(), Acceptance("n1:1", ("fc:0xa>0xaaaa",)), 0)


def with_sdc(inputs, baselines, properties=CLAIMED, identity=SDC, wwid=W):
    """Return the cell after a second poll, at which the device sdc is outside the map."""
    [before] = poll(inputs, baselines=baselines)
    outside = replace(inputs, sizes={wwid: GIB}, outside_map={wwid: {"sdc": GIB}})
    udev = {"sdc": properties, "sda": CLAIMED, "sdb": CLAIMED}
    found = find_claimed_paths(outside, before.memory.cell_cache, lambda _dev: identity, udev.__getitem__)
    return cell(poll(found, baselines=baselines)[-1], wwid)


@pytest.mark.parametrize(
    ("paths", "config", "baselines", "is_left_out"),
    [
        ([fc("sda")], LEARNING, {}, True),
        ([fc("sda"), fc("sdb")], LEARNING, {}, True),
        ([fc("sda")], model(), {W: Baseline(("fc:0xa>0xaaaa",))}, True),
        ([fc("sda"), fc("sdb")], model(Lun(W, expected_paths=3)), LEARNED, True),
        ([fc("sda"), fc("sdb")], model(Lun(W, expected_paths=2), learn_window_seconds=600), {}, False),
        ([fc("sda"), fc("sdb")], model(), LEARNED, False),
        ([fc("sda"), fc("sdb", dm_st="failed", chk_st="faulty")], model(), LEARNED, False),
        ([fc("sda")], model(), LEARNED, False),
        ([fc("sda")], model(), {W: ACCEPTED}, False),
        ([fc("sda")], model(Lun("3other"), learn_window_seconds=600), {}, False),
    ],
)
def test_a_claimed_device_is_left_out_only_if_its_map_may_lack_it(paths, config, baselines, is_left_out):
    inputs = view([a_map(*paths)], model=config, monitor=True)
    [before] = poll(inputs, baselines=baselines)
    outside = replace(inputs, outside_map={W: {"sdc": GIB}})
    found = find_claimed_paths(outside, before.memory.cell_cache, lambda _dev: SDC, lambda _dev: CLAIMED)
    assert bool(found.claimed) == is_left_out
    assert not is_left_out or with_sdc(inputs, baselines).detail["left_out"] == ["sdc"]


@pytest.mark.parametrize(
    ("properties", "identity"),
    [({**CLAIMED, "DM_MULTIPATH_DEVICE_PATH": "0"}, SDC), ({}, SDC), ({**CLAIMED, "ID_SCSI_SERIAL": "b"}, SDC), (CLAIMED, "")],
    ids=["blacklisted", "unknown to udev", "another disk", "not running"],
)
def test_a_device_that_may_be_outside_for_a_reason_is_not_left_out(properties, identity):
    assert "path-left-out" not in with_sdc(view([a_map(fc("sda"))], model=LEARNING), {}, properties, identity).reasons


@pytest.mark.parametrize(("target", "is_left_out"), [("a", True), ("b", False)])
def test_a_device_with_a_generic_wwid_must_lead_to_the_maps_target(target, is_left_out):
    wwid, iqn = "360000000000000000e00000000010001", "iqn.2001-05.com.example:"
    path = replace(fc("sda"), host_wwpn="", target_wwpn="", host_adapter="10.0.0.1", target_wwnn=f"{iqn}a")
    inputs = view([a_map(path, wwid=wwid)], model=model(Lun(wwid), learn_window_seconds=600))
    found = with_sdc(inputs, {}, identity=f"iscsi:10.0.1.1>10.0.1.9:3260,1,{iqn}{target}", wwid=wwid)
    assert ("path-left-out" in found.reasons) == is_left_out
