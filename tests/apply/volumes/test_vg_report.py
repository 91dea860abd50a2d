"""Volume groups: parsing LVM reports, diagnosing a storage from them, and the checks before creating a volume group."""

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.cells.storage import VolumeGroupDetail
from apply.config.model import Model, build_model
from apply.volumes.vg_health import LvmState, VolumeHistory, group_cell, groups_by_lun, groups_for_inference
from apply.volumes.vg_messages import change_hint, describe_vg_problem
from apply.volumes.vg_report import PVS_FIELDS, parse_report
from store.codes.advice import text_of
from store.errors import UnavailableError
from store.health.cells import Cell
from tests.apply.volumes.lvm_reports import DISK, GROUP, MAP, OTHER, PATH, A, B, member, report, row

MISSING: dict[str, str] = member("0:0", pv_name="[unknown]", pv_missing="missing", vg_missing_pv_count="1")
"""LVM reports a missing device with the number 0:0."""


def test_a_report() -> None:
    found = report(member(), row(PATH), MISSING | {"vg_name": "vg2", "vg_uuid": OTHER})
    [device, path, missing] = found.devices
    assert (device.number, device.kind, device.wwid, device.is_pv, device.used, device.group) == (MAP, "map", A, True, True, "vg")
    assert (path.kind, path.wwid, path.is_pv, path.group) == ("path", A, False, "")
    assert (missing.number, missing.kind, missing.group) == ("", "other", "vg2")
    [group] = found.named("vg")
    assert (group.size_bytes, group.free_bytes, group.missing, group.volumes) == (62914560, 31457280, 0, 2)
    assert found.members(group) == (device,) and found.members(found.named("vg2")[0]) == ()
    assert found.by_wwid() == {A: {"vg"}} and found.named("none") == ()
    assert report().devices == ()


def test_a_duplicate_is_no_group_of_its_own() -> None:
    found = report(member(), member(PATH, pv_duplicate="duplicate", vg_size="0"))
    assert [group.size_bytes for group in found.groups] == [62914560] and found.devices[1].duplicate


@pytest.mark.parametrize(
    "text",
    ["", "{}", "[]", "null", '{"report": 1}', '{"report": [{}]}', '{"report": [{"pv": [1]}]}', '{"report": [{"pv": [{}]}]}', "[" * 100_000]
    + [
        json.dumps({"report": [{"pv": [row() | {name: value}]}]})
        for name, value in (("pv_major", "x"), ("pv_minor", ""), ("vg_uuid", None))
    ]
    + [json.dumps({"report": [{"pv": [member(vg_size="60.00m")]}]})],
)
def test_anything_else_is_garbage(text: str) -> None:
    with pytest.raises(UnavailableError) as caught:
        parse_report(text, lambda _: ("other", ""))
    assert caught.value.code == "lvm-garbage"


json_values = st.recursive(
    st.none() | st.text() | st.integers(), lambda v: st.lists(v) | st.dictionaries(st.sampled_from(["report", "pv", *PVS_FIELDS]), v)
)


@given(
    json_values | st.lists(st.dictionaries(st.sampled_from(PVS_FIELDS), st.text() | st.none())).map(lambda rows: {"report": [{"pv": rows}]})
)
def test_arbitrary_json_is_handled(document: Any) -> None:
    try:
        parse_report(json.dumps(document), lambda _: ("other", ""))
    except UnavailableError as fault:
        assert fault.code == "lvm-garbage"


# -- diagnosing a storage ---------------------------------------------------------------------------------------------


NAMES = {A: "tier1", B: "snap_tier1"}


def model(**options: str) -> Model:
    san = {"type": "multipath"}
    luns = {f"wwid/{wwid}": {"alias": name} for wwid, name in NAMES.items()}
    return build_model({**luns, "storage/san": san, "storage/vm": {"type": "lvm", "vgname": "vg"} | options}, {})


def cell(known: LvmState, **options: str) -> Cell:
    made = model(**options)
    return group_cell(made.storages["vm"], made, known, 1.0)


def test_a_whole_group() -> None:
    found = cell(LvmState(report(member()), "", {GROUP.replace("-", ""): ("vm-7", "vm-100")}), base=f"san:{A}")
    assert (found.kind, found.id, found.state, found.reasons) == ("storage", "vm", "healthy", ())
    assert found.detail == {
        "type": "lvm", "vg": "vg", "luns": [], "elsewhere": [], "aliases": {}, "size_bytes": 62914560, "free_bytes": 31457280,
        "active": True, "missing_pvs": 0, "on": [A], "names": ["vm-100", "vm-7"], "flags": [],
    }  # fmt: skip
    assert found.measures == {"volumes": 2, "active_volumes": 2}


@pytest.mark.parametrize(
    ("rows", "options", "state", "reasons"),
    [
        ([], {}, "missing", ("vg-missing",)),
        ([member(group="other")], {}, "missing", ("vg-missing",)),
        ([member(), member("253:1", uuid=OTHER)], {}, "failed", ("duplicate-vg",)),
        ([member(vg_missing_pv_count="1"), MISSING], {}, "degraded", ("pv-missing",)),
        ([member(PATH)], {}, "degraded", ("pv-on-path",)),
        ([member(), member(PATH, pv_duplicate="duplicate")], {}, "degraded", ("duplicate-pv", "pv-on-path")),
        ([member("253:1")], {"base": f"san:{A}"}, "degraded", ("vg-not-on-base",)),
        ([member("253:1")], {}, "healthy", ()),
        ([member("253:2")], {"base": f"san:{A}"}, "healthy", ()),
        ([member(DISK)], {}, "healthy", ()),
    ],
)
def test_volume_group_problems_are_diagnosed(
    rows: list[dict[str, str]], options: dict[str, str], state: str, reasons: tuple[str, ...]
) -> None:
    found = cell(LvmState(report(*rows)), **options)
    assert (found.state, found.reasons) == (state, reasons)


@pytest.mark.parametrize(
    ("rows", "options", "readable", "elsewhere", "reason", "luns"),
    [
        ([row()], {"base": f"san:{A}"}, {A}, {}, "vg-missing", []),
        ([row()], {}, {A}, {}, "vg-missing", []),
        ([], {"base": f"san:{A}"}, {A}, {}, "lvm-ignores-map", [A]),
        ([], {}, {A}, {"n2": [A]}, "lvm-ignores-map", [A]),
        ([], {"base": f"san:{A}"}, None, {"n2": [A]}, "lvm-ignores-map", [A]),
        ([row()], {"base": f"san:{A}"}, set(), {}, "vg-lun-lost", [A]),
        ([row(), row("253:1")], {}, {A}, {"n2": [A, B]}, "vg-lun-lost", [B]),
        ([row()], {"base": f"san:{A}"}, {A}, {"n2": [A]}, "vg-elsewhere", [A]),
        ([row()], {}, {A}, {"n2": ["/dev/sdx"]}, "vg-elsewhere", []),
    ],
)
def test_the_cause_of_a_missing_volume_group_is_reported(
    rows: Any, options: dict[str, str], readable: Any, elsewhere: dict[str, list[str]], reason: str, luns: list[str]
) -> None:
    made = model(**options)
    known = LvmState(report(*rows), readable=None if readable is None else frozenset(readable))
    found = group_cell(made.storages["vm"], made, known, 1.0, elsewhere)
    assert (found.state, found.reasons, found.detail["luns"], found.detail["elsewhere"]) == ("missing", (reason,), luns, [*elsewhere])
    words, hint = describe_vg_problem(found.reasons[0], "vm", found.read(VolumeGroupDetail))
    assert "create-vg" not in text_of(hint) or not elsewhere
    assert hint and all(NAMES[wwid] in words for wwid in luns)


@pytest.mark.parametrize("copy", ["253:1", "8:16"])
@pytest.mark.parametrize("preferred", ["original", "copy"])
def test_a_snapshot_visible_together_with_its_original(copy: str, preferred: str) -> None:
    """The array's copy of a LUN appears as a map or as unconfigured disks. LVM may prefer either the copy or the original."""
    rows = [member(), member(copy)]
    rows[preferred == "original"] |= {"pv_duplicate": "duplicate", "vg_size": "0"}
    known, made = LvmState(report(*rows)), model(base=f"san:{A}")
    found = group_cell(made.storages["vm"], made, known, 1.0)
    assert (found.state, found.reasons, found.detail["luns"], found.detail["on"]) == ("failed", ("copied-lun",), [B], [A])
    words, _ = describe_vg_problem(found.reasons[0], "vm", found.read(VolumeGroupDetail))
    hint = change_hint(found.reasons[0], "vm", ["n1"], {"n1": found.read(VolumeGroupDetail)})
    assert "`vgimportclone" not in change_hint(found.reasons[0], "proxmox:vm", ["n1"], {"n1": found.read(VolumeGroupDetail)})
    assert "(snap_tier1 has a copy of tier1)" in words and f"vgimportclone /dev/disk/by-id/dm-uuid-mpath-{B}" in hint
    assert hint.index(f"`pathmesh lun retire {B} --dry-run`") < hint.index("`vgimportclone"), "the copy may be a stopped guest's disk"
    assert groups_by_lun(known, made) == ({A: {"vg"}}, {B: {"vg"}} if copy == "253:1" else {}, {})
    in_use = group_cell(made.storages["vm"], made, LvmState(known.report, "", {GROUP.replace("-", ""): ("lv",)}), 1.0)
    assert (in_use.state, in_use.reasons[0]) == ("degraded", "copied-lun" if preferred == "original" else "vg-on-two-luns")


@pytest.mark.parametrize(
    ("has_base", "history", "copy"),
    [
        (False, VolumeHistory(), None),
        (False, VolumeHistory(A), B),
        (False, VolumeHistory(B, frozenset({B})), A),
        (False, VolumeHistory(A, frozenset({B})), None),
        (True, VolumeHistory(B), None),
        (True, VolumeHistory("", frozenset({B})), None),
    ],
)
def test_a_lun_is_called_the_copy_only_on_evidence(has_base: bool, history: VolumeHistory, copy: str | None) -> None:
    """LVM prefers B, because it has found that LUN first."""
    seen = report(member() | {"pv_duplicate": "duplicate"}, member("253:1"))
    known, made = LvmState(seen, history=dict.fromkeys(seen.twins(), history)), model(base=f"san:{A}") if has_base else model()
    found = group_cell(made.storages["vm"], made, known, 1.0)
    assert (found.reasons[0], found.detail["luns"]) == (("copied-lun", [copy]) if copy else ("vg-on-two-luns", sorted([A, B])))
    _, copies, twins = groups_by_lun(known, made)
    assert (set(copies), set(twins)) == (({copy}, set()) if copy else (set(), {A, B}))
    if copy is None:
        detail = found.read(VolumeGroupDetail)
        advice = " ".join(
            [
                *map(text_of, describe_vg_problem(found.reasons[0], "vm", detail)),
                change_hint(found.reasons[0], "vm", ["n1"], {"n1": detail}),
            ]
        )
        assert "unmap" not in advice.lower() and "import" not in advice and "snap_tier1" in advice


def test_the_copy_of_another_group_leaves_a_group_healthy() -> None:
    original, copy = (member(number, "other", OTHER) | {"pv_uuid": "Zq3xT1"} for number in (MAP, "253:1"))
    seen, made = report(member(DISK), original, copy | {"pv_duplicate": "duplicate"}), model()
    assert list(seen.twins()) == ["Zq3xT1"]
    assert group_cell(made.storages["vm"], made, LvmState(seen), 1.0).state == "healthy"


def test_a_group_that_each_node_activates_is_flagged_and_worsens_nothing() -> None:
    found = cell(LvmState(report(member()), at_boot=frozenset({GROUP.replace("-", "")})))
    assert (found.state, found.reasons, found.detail["flags"]) == ("healthy", (), ["shared-autoactivation"])


def test_the_active_volumes_of_a_group_that_lvm_has_lost_are_still_reported() -> None:
    name = cell(LvmState()).detail["vg"]
    lost = cell(LvmState(report(), active_by_name={name: {"b", "a"}, "other": {"c"}}))
    assert (lost.state, lost.detail["names"]) == ("missing", ["a", "b"])
    doubled = cell(LvmState(report(member(), member("253:1", uuid=OTHER)), active_by_name={name: {"a"}}))
    assert (doubled.state, doubled.detail["names"]) == ("failed", ["a"])


def test_volumes_that_still_use_a_single_path() -> None:
    uuid = GROUP.replace("-", "")
    found = cell(LvmState(report(member()), "", {uuid: ("lv",)}, {uuid: frozenset({("sda", A)}), "other": frozenset({("sdb", B)})}))
    assert (found.state, found.reasons) == ("degraded", ("lv-on-path",))
    found = cell(LvmState(report(member()), "", {uuid: ("lv",)}, {uuid: frozenset({("sda", "36001")})}))
    assert found.state == "healthy", "a disk that is not configured as a map"


def test_a_path_of_a_lun_that_is_not_allow_listed_is_a_disk_like_any() -> None:
    made = build_model({"storage/vm": {"type": "lvm", "vgname": "vg"}, f"wwid/{A}": {"disable": "1"}}, {})
    assert group_cell(made.storages["vm"], made, LvmState(report(member(PATH))), 1.0).state == "healthy"


def test_the_state_is_unknown_before_lvm_was_queried() -> None:
    assert (cell(LvmState()).state, cell(LvmState()).reasons) == ("unknown", ("lvm-not-asked",))
    assert cell(LvmState(failure="program-missing")).reasons == ("program-missing",)
    stale = cell(LvmState(report(member()), "program-timeout"))
    assert (stale.state, stale.reasons) == ("degraded", ("program-timeout",))


def test_groups_from_which_nodes_are_inferred() -> None:
    groups = {A: frozenset({"vg", "x"}), B: frozenset({"x"})}
    assert groups_for_inference(model(), groups) == {A: ["vg"]}
    assert groups_for_inference(model(base=f"san:{A}"), groups) == groups_for_inference(model(disable="1"), groups) == {}
