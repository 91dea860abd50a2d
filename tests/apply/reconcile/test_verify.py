"""Verification after an apply: broken, overridden and absent maps, and maps that must not be touched."""

from pathlib import Path
from typing import Any

import pytest

from apply.files.host_paths import HostPaths
from apply.files.main_file import MainFile
from apply.multipathd.topology import DaemonPath as DevPath
from apply.multipathd.topology import DaemonSnapshot, LunPaths, Map, PathGroup, Topology
from apply.reconcile import probes
from apply.reconcile.foreign_conf import check_foreign_files
from apply.reconcile.journal import CheckerSettings, CheckerTrial
from apply.reconcile.preflight import name_conflicts
from apply.reconcile.prober import other_devices
from apply.reconcile.unmanaged_maps import affected_maps
from apply.reconcile.verify import MAX_APPLY_ERRORS, verify_host, working_maps
from apply.reconcile.wanted_state import WantedState
from apply.syntax.reader import read_conf
from tests.apply.reconcile.planning import answered

STRICT = 'defaults {\n\tfind_multipaths "strict"\n\tuser_friendly_names "no"\n\tpolling_interval 5\n}\n'
MAIN = MainFile({"find_multipaths": "strict", "polling_interval": "5", "user_friendly_names": "no"})


def a_map(wwid: str, name: str = "", paths: int = 2, checked: str = "ready") -> Map:
    rows = tuple(DevPath(dev=f"{wwid}{n}", dev_t="8:0", dm_st="active", dev_st="running", chk_st=checked) for n in range(paths))
    return Map(uuid=wwid, name=name or wwid, path_groups=(PathGroup(paths=rows),))


def snapshot(*maps: Map, config: str = STRICT, orphans: tuple[str, ...] = ()) -> DaemonSnapshot:
    seen = {
        wwid: LunPaths(wwid, {f"{wwid}0": "0:0:0:1"}, wwid not in orphans, "", "", None) for wwid in [m.uuid for m in maps] + list(orphans)
    }
    return DaemonSnapshot(7, read_conf(config), Topology(maps), seen)


def codes(errors: Any) -> list[str]:
    return [error.code for error in errors]


def test_all_is_right() -> None:
    findings = verify_host(WantedState(MAIN, {"361": "a"}), snapshot(a_map("361", "a")))
    assert (findings.errors, findings.notes) == ((), ())


def test_an_ineffective_setting_names_the_file_that_overrides_it() -> None:
    config = STRICT.replace("polling_interval 5", "polling_interval 9")
    wanted = WantedState(MAIN, {}, local_files={"/etc/multipath/conf.d/99-local.conf": "defaults {\n\tpolling_interval 9\n}\n"})
    (error,) = verify_host(wanted, snapshot(config=config)).overridden
    assert error.code == "overridden-locally"
    assert "polling_interval is '9' instead of '5', set by /etc/multipath/conf.d/99-local.conf" in error.message
    missing = verify_host(
        WantedState(MAIN, {}), snapshot(config='defaults {\n\tfind_multipaths "strict"\n\tuser_friendly_names "no"\n}\n')
    ).overridden
    assert "not set" in missing[0].message


def test_settings_from_the_managed_overrides_are_exempt() -> None:
    overrides = read_conf("defaults {\n\tpolling_interval 9\n}\n")
    assert not verify_host(WantedState(MAIN, {}, overrides=overrides), snapshot(config=STRICT.replace("5", "9"))).errors


def test_settings_for_all_ports_are_read_back() -> None:
    main = MainFile(MAIN.defaults, overrides={"dev_loss_tmo": "60"})
    assert not verify_host(WantedState(main, {}), snapshot(config=STRICT + "overrides {\n\tdev_loss_tmo 60\n}\n")).errors
    (error,) = verify_host(WantedState(main, {}), snapshot(config=STRICT + "overrides {\n\tdev_loss_tmo 90\n}\n")).overridden
    assert "dev_loss_tmo is '90' instead of '60'" in error.message


def test_a_maximum_that_caps_the_polling_interval_is_named() -> None:
    wanted = WantedState(MAIN, {}, local_files={"/etc/multipath.conf": "defaults {\n\tmax_polling_interval 3\n}\n"})
    live = snapshot(config=STRICT.replace("polling_interval 5", "polling_interval 3\n\tmax_polling_interval 3"))
    (error,) = verify_host(wanted, live).errors
    assert error.message.endswith("because max_polling_interval is '3', set by /etc/multipath.conf, line 2")
    assert "`max_polling_interval` from /etc/multipath.conf" in error.hint


def test_lun_settings_are_checked_where_the_map_exists() -> None:
    main = MainFile(luns={"361": {"no_path_retry": "18", "wwid": "361"}})
    assert not verify_host(WantedState(main, {"361": "361"}), snapshot(orphans=())).overridden
    config = 'defaults {\n}\nmultipaths {\n\tmultipath {\n\t\twwid "361"\n\t\tno_path_retry 3\n\t}\n}\n'
    (error,) = verify_host(WantedState(main, {"361": "361"}), snapshot(a_map("361"), config=config)).overridden
    assert "no_path_retry of 361 is '3'" in error.message


def test_wrong_names_missing_maps_and_absent_luns() -> None:
    names = {"361": "a", "362": "b", "363": "363", "364": "364"}
    findings = verify_host(WantedState(MAIN, names, attached={"363"}), snapshot(a_map("361", "x"), orphans=("362",)))
    assert codes(findings.luns) == ["alias-conflict", "wwid-create-failed", "wwid-blacklisted"]
    assert "362" in findings.luns[1].message
    assert codes(findings.notes) == ["wwid-not-visible"]
    assert "364" in findings.notes[0].message


def test_a_blacklist_that_the_rollback_removes_is_reported_as_past() -> None:
    names = {"362": "362"}
    findings = verify_host(WantedState(MAIN, names, working=names, attached={"362"}), snapshot())
    assert [error.wwid for error in findings.broken] == ["362"]
    assert [(error.code, error.message) for error in findings.luns] == [
        ("wwid-blacklisted", "multipathd ignored the disks of 362 when the configuration was loaded")
    ]


def test_a_lun_whose_devices_are_arriving_is_not_called_blacklisted() -> None:
    assert not verify_host(WantedState(MAIN, {"363": "363"}, attached={"363"}, arriving={"363"}), snapshot(orphans=())).luns


def test_maps_that_did_not_survive_are_broken() -> None:
    unplugged = "3600140541f67c5d5e05470fb14394815"
    before = snapshot(a_map("361"), a_map("362"), a_map("363"), a_map("364", paths=0), a_map(unplugged), a_map("366"), a_map("367"))
    after = snapshot(a_map("362", paths=0), a_map("366", checked="undef"), a_map("367", checked="faulty"), orphans=("361", "363", "364"))
    findings = verify_host(WantedState(MAIN, {}, working={w: n for w, n in working_maps(before).items() if w != "363"}), after)
    assert [error.message.split(" when ")[0] for error in findings.broken] == [
        "map 361 (361) lost its device",
        "map 362 (362) lost all its paths",
        "map 366 (366) lost every path that multipathd can check",
    ]
    assert set(codes(findings.broken)) == {"reconfigure-failed"}
    assert [error.wwid for error in findings.broken] == ["361", "362", "366"]
    assert not verify_host(WantedState(MAIN, {}), after).broken


@pytest.mark.parametrize(
    ("wwid", "attached", "broken"),
    [
        ("3600140541f67c5d5e05470fb14394815", True, True),
        ("3600140541f67c5d5e05470fb14394815", False, False),  # unplugged
        ("234f34cba7854dc66", False, False),
        ("35000cca0bb7ca048", True, True),
        ("0QEMU_QEMU_HARDDISK_drive-scsi0", False, True),  # the kernel does not report such WWIDs
        ("eui.00253885910026cd", False, True),
    ],
)
def test_a_map_that_is_not_seen_any_more_is_broken_if_its_disks_are_there(wwid: str, attached: bool, broken: bool) -> None:
    wanted = WantedState(MAIN, {}, working={wwid: "a"}, attached={wwid} if attached else ())
    assert codes(verify_host(wanted, snapshot()).broken) == ["reconfigure-failed"] * broken


def test_overrides_shadowed_by_a_later_file() -> None:
    config = STRICT + 'devices {\n\tdevice {\n\t\tvendor "V"\n\t\tproduct "P"\n\t\tpath_checker "tur"\n\t\tfailback 5\n\t}\n}\n'
    managed = 'devices {\n\tdevice {\n\t\tvendor "V"\n\t\tproduct "P"\n\t\tchecker directio\n\t\tfailback 6\n\t}\n}\n'
    foreign = 'devices {\n\tdevice {\n\t\tvendor "V"\n\t\tproduct "P"\n\t\tpath_checker "tur"\n\t}\n}\n'

    def messages(**files: str) -> list[str]:
        paths = {f"/conf.d/{name[1:]}.conf": text for name, text in files.items()}
        return [
            error.message
            for error in verify_host(WantedState(MAIN, {}, read_conf(managed), local_files=paths), snapshot(config=config)).overridden
        ]

    assert messages(_99=foreign) == ["path_checker of device V P of the overrides is 'tur' instead of 'directio', set by /conf.d/99.conf"]
    assert messages(_91=foreign) == [], "the managed file is read later"
    assert messages(_99=foreign.replace("P", "Q")) == [], "another device"
    assert messages() == [], "no foreign file: the release may not know or not print the keyword"


def test_thousands_of_errors_are_summed_up() -> None:
    names = {f"36{n:04}": f"36{n:04}" for n in range(200)}
    luns = verify_host(WantedState(MAIN, names), snapshot(orphans=tuple(names))).luns
    assert len(luns) == MAX_APPLY_ERRORS + 1
    assert luns[-1].message == "and 150 more similar errors"


FRIENDLY = 'defaults {\n\tfind_multipaths "strict"\n\tuser_friendly_names "yes"\n}\n'
GREEDY = 'defaults {\n\tfind_multipaths "greedy"\n\tuser_friendly_names "no"\n}\n'


@pytest.mark.parametrize(
    ("config", "managed", "allowed", "renamed", "dropped"),
    [
        (STRICT, set(), set(), {}, {}),
        (FRIENDLY, set(), {"361", "362"}, {"361": "mpatha"}, {}),
        (FRIENDLY, {"361"}, {"361", "362"}, {}, {}),
        (GREEDY, set(), {"362"}, {}, {"361": "mpatha"}),
        (GREEDY, set(), {"361", "362"}, {}, {}),
        (GREEDY, {"361", "362"}, set(), {}, {}),
        (FRIENDLY + 'multipaths {\n\tmultipath {\n\t\twwid "361"\n\t\talias "mpatha"\n\t}\n}\n', set(), {"361"}, {}, {}),
        (FRIENDLY + 'multipaths {\n\tmultipath {\n\t\twwid "361"\n\t\t# alias "x"\n\t}\n}\n', set(), {"361"}, {"361": "mpatha"}, {}),
    ],
)
def test_foreign_maps_that_the_pinned_settings_would_affect(
    config: str, managed: set[str], allowed: set[str], renamed: dict[str, str], dropped: dict[str, str]
) -> None:
    assert affected_maps(snapshot(a_map("361", "mpatha"), a_map("362"), config=config), managed, allowed) == (renamed, dropped)


def test_names_that_are_already_in_use(tmp_path: Path) -> None:
    mapper, sysfs = tmp_path / "mapper", tmp_path / "sys"
    for name, device, uuid in [("vg-lv", "dm-1", "LVM-abc"), ("mine", "dm-2", "mpath-361")]:
        (sysfs / "block" / device / "dm").mkdir(parents=True)
        (sysfs / "block" / device / "dm" / "uuid").write_text(uuid + "\n")
        mapper.mkdir(exist_ok=True)
        (tmp_path / device).touch()
        (mapper / name).symlink_to(tmp_path / device)
    now = snapshot(a_map("361", "x"), a_map("362", "y"), a_map("369", "foreign"))

    def conflicts(names):
        paths = HostPaths(tmp_path, tmp_path, mapper, sysfs)
        return answered(name_conflicts(names, now, {}), {probes.OTHER_DEVICES: lambda new: other_devices(paths, new)})

    def messages(names: dict[str, str]) -> list[str]:
        return [error.message for error in conflicts(names)]

    assert messages({"361": "free", "362": "y"}) == []
    assert messages({"361": "y", "362": "x"}) == []
    assert messages({"361": "mine"}) == []
    assert messages({"361": "foreign"}) == ["alias 'foreign' of 361 is already used on this host by the map of 369"]
    assert messages({"361": "y", "362": "y"}) == ["alias 'y' of 361 is already used on this host by the map of 362"]
    assert messages({"361": "vg-lv"}) == [f"alias 'vg-lv' of 361 is already used on this host by {mapper / 'vg-lv'} (LVM-abc)"]

    (mapper / "file").touch()
    [error] = conflicts({"361": "file"})
    assert "is an ordinary file" in error.message and "Move the file" in error.hint


def test_another_allow_list_is_reported() -> None:
    config = STRICT.replace("}\n", '\twwids_file "/tmp/w"\n}\n')
    local = {"/etc/multipath/conf.d/99.conf": "defaults {\n\twwids_file /tmp/w\n}\n"}
    (error,) = verify_host(WantedState(MAIN, {"361": "361"}, local_files=local), snapshot(a_map("361"), config=config)).errors
    assert error.code == "overridden-locally"
    assert "wwids_file is '/tmp/w' instead of '/etc/multipath/wwids', set by /etc/multipath/conf.d/99.conf" in error.message
    same = WantedState(MAIN, {"361": "361"}, allow_list="/tmp/w")
    assert not verify_host(same, snapshot(a_map("361"), config=config)).errors
    assert not verify_host(WantedState(MAIN, {}), snapshot(config=config)).errors, "nothing is allowed here"
    ignored = WantedState(MAIN, {"361": "361"}, local_files=local)
    assert not verify_host(ignored, snapshot(a_map("361"), config=STRICT)).errors, "since 0.9.7 the keyword has no effect, and is not shown"


def test_a_name_from_a_foreign_file_is_not_a_refusal_by_multipathd() -> None:
    main = MainFile(luns={"361": {"alias": "a", "wwid": "361"}})
    config = STRICT + 'multipaths {\n\tmultipath {\n\t\twwid "361"\n\t\talias "other"\n\t}\n}\n'
    assert codes(verify_host(WantedState(main, {"361": "a"}), snapshot(a_map("361", "other"), config=config)).errors) == [
        "overridden-locally"
    ]
    config = STRICT + 'multipaths {\n\tmultipath {\n\t\twwid "361"\n\t\talias "a"\n\t}\n}\n'
    assert codes(verify_host(WantedState(main, {"361": "a"}), snapshot(a_map("361", "other"), config=config)).errors) == ["alias-conflict"]


@pytest.mark.parametrize("name", ["pve-defaults.conf", "pve-overrides.conf", "pve-aliases.conf"])
def test_no_hint_asks_to_edit_a_file_that_proxmox_ve_generates(name: str) -> None:
    files = {f"/etc/multipath/conf.d/{name}": "defaults {\n\tpolling_interval 9\n\tmax_fds 99\n\tfailback never-ever\n}\n"}
    wanted = WantedState(MAIN, {}, read_conf("defaults {\n\tmax_fds 50\n}\n"), local_files=files)
    live = snapshot(config=STRICT.replace("polling_interval 5", "polling_interval 9\n\tmax_fds 99"))
    findings = [*verify_host(wanted, live).overridden, *check_foreign_files(files)]
    assert codes(findings) == ["overridden-locally", "overridden-locally", "local-file-broken"]
    assert all("Datacenter > SAN" in finding.hint and name not in finding.hint for finding in findings)


def test_fpin_awaits_a_restart_unless_a_file_overrides_it() -> None:
    main, off = MainFile({"marginal_pathgroups": "fpin"}), "defaults {\n\tmarginal_pathgroups off\n}\n"
    result = verify_host(WantedState(main, {}), snapshot(config=off))
    assert (codes(result.errors), codes(result.notes)) == ([], ["restart-required"])
    result = verify_host(WantedState(main, {}, local_files={"conf.d/99.conf": off}), snapshot(config=off))
    assert (codes(result.errors), codes(result.notes)) == (["overridden-locally"], [])


@pytest.mark.parametrize(("name", "expected"), [("mpatha", []), ("362", ["reconfigure-failed"])])
def test_an_unmanaged_map_must_keep_its_name(name, expected):
    findings = verify_host(WantedState(MAIN, {}, others={"362": "mpatha"}), snapshot(a_map("362", name)))
    assert codes(findings.errors) == expected


@pytest.mark.parametrize("wanted", [{}, {"marginal_pathgroups": "fpin"}], ids=["not configured", "in effect"])
def test_a_daemon_that_has_fpin_awaits_no_restart(wanted):
    result = verify_host(WantedState(MainFile(wanted), {}), snapshot(config="defaults {\nmarginal_pathgroups fpin\n}\n"))
    assert (result.errors, result.notes) == ((), ())


@pytest.mark.parametrize(
    ("wanted", "loaded", "expected"),
    [({}, "20", []), ({"polling_interval": "5"}, "soon", ["overridden-locally"])],
    ids=["not configured", "not a number"],
)
def test_a_polling_interval_at_its_maximum_need_not_be_capped(wanted, loaded, expected):
    live = snapshot(config=f"defaults {{\npolling_interval {loaded}\nmax_polling_interval {loaded}\n}}\n")
    assert codes(verify_host(WantedState(MainFile(wanted), {}), live).errors) == expected


@pytest.mark.parametrize(
    ("maps", "is_blamed"),
    [([a_map("361", checked="faulty")], True), ([a_map("361", paths=0)], False), ([], False)],
    ids=["failed paths", "no path", "no map"],
)
def test_a_new_checker_is_blamed_only_for_a_map_that_has_paths(maps, is_blamed):
    trial = CheckerTrial(("LAB", "SAN"), "tur", CheckerSettings("rdac", ""), CheckerSettings("", ""))
    findings = verify_host(WantedState(MAIN, {}, working={"361": "a"}, checkers={"361": trial}), snapshot(*maps))
    assert ("361" in findings.failed_checkers) == is_blamed
