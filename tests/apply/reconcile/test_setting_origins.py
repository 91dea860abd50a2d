"""The settings that are in effect for a map, and their origins."""

import pytest

from apply.multipathd.topology import DaemonPath, DaemonSnapshot, Map, PathGroup, Topology
from apply.reconcile.setting_origins import BUILT_IN, DEFAULT, DETECTED, FALLBACK, UNKNOWN, FileValue, SettingOrigins
from apply.syntax.reader import read_conf

FILE = "/etc/multipath.conf"


def defaults(*lines):
    return "\n".join(["defaults {", *lines, "}\n"])


def device(vendor, line):
    return f"devices {{\ndevice {{\nvendor {vendor}\nproduct SAN\n{line}\n}}\n}}\n"


def origins(loaded, written=""):
    return SettingOrigins(DaemonSnapshot(7, read_conf(loaded), Topology(()), {}), {FILE: written}, complete=True)


def settings(loaded, written="", *, dev="sda", priority=1, handler="0", supports_alua=None):
    """Return the value and the origin of each setting of a map with one path, by keyword."""
    group = PathGroup(paths=(DaemonPath(dev=dev, pri=priority),))
    mpath = Map(uuid="361", vend="LAB", prod="SAN", hwhandler=handler, path_groups=(group,))
    array = origins(loaded, written).of(mpath, supports_alua=supports_alua)
    return {setting.keyword: (setting.value, setting.origin) for setting in array.settings}


OWN_SECTION = "multipaths {\nmultipath {\nwwid 361\nfailback 10\n}\n}\n"


@pytest.mark.parametrize(
    ("loaded", "written", "expected"),
    [
        ("", "", ("manual", DEFAULT)),
        (device("LAB", "failback 5"), "", ("5", BUILT_IN)),
        (device("OTHER", "failback 5"), "", ("manual", DEFAULT)),
        (device("LAB", "failback 5"), device("LAB", "failback 5"), ("5", f"{FILE}, line 5")),
        (device("LAB", "failback 5"), device("LAB", "failback 6"), ("5", UNKNOWN)),
        (device("LAB", "failback 5") + OWN_SECTION, OWN_SECTION, ("10", f"{FILE}, multipaths")),
    ],
    ids=["unset", "built in", "another array", "from a file", "unread edit", "own section"],
)
def test_the_origin_of_a_value(loaded, written, expected):
    assert settings(loaded, written)["failback"] == expected


@pytest.mark.parametrize(
    ("line", "facts", "expected"),
    [
        ("", {}, ("const", DEFAULT)),
        ("", {"priority": 50}, ("alua", DETECTED)),
        ("", {"priority": 50, "dev": "nvme0n1"}, ("ana", DETECTED)),
        ("", {"priority": 50, "supports_alua": False}, ("const", DEFAULT)),
        ("detect_prio no", {"priority": 50}, ("const", DEFAULT)),
        ("prio rdac", {"priority": 50}, ("rdac", DEFAULT)),
        ("prio rdac", {"priority": 50, "supports_alua": True}, ("alua", DETECTED)),
        ("prio rdac", {"priority": 50, "handler": "1 alua"}, ("alua", DETECTED)),
        ("prio alua", {"supports_alua": False}, ("const", FALLBACK)),
    ],
)
def test_the_prioritizer_follows_from_the_paths(line, facts, expected):
    assert settings(defaults(line), **facts)["prio"] == expected


@pytest.mark.parametrize(
    ("lines", "priority", "expected"),
    [
        (["detect_pgpolicy yes"], 50, ("group_by_prio", DETECTED)),
        (["detect_pgpolicy yes", "detect_pgpolicy_use_tpg yes"], 50, ("group_by_tpg", DETECTED)),
        (["detect_pgpolicy yes"], 1, ("failover", DEFAULT)),
        (["path_grouping_policy group_by_tpg"], 50, ("group_by_tpg", DEFAULT)),
        (["path_grouping_policy group_by_tpg"], 1, ("failover", FALLBACK)),
    ],
)
def test_the_grouping_depends_on_alua(lines, priority, expected):
    assert settings(defaults(*lines), priority=priority)["path_grouping_policy"] == expected


@pytest.mark.parametrize(("line", "expected"), [("", ("queue", BUILT_IN)), ("no_path_retry 5", ("5", DEFAULT))])
def test_the_queueing_feature_applies_unless_a_level_sets_the_retries(line, expected):
    assert settings(defaults(line) + device("LAB", 'features "1 queue_if_no_path"'))["no_path_retry"] == expected


@pytest.mark.parametrize(("dev", "expected"), [("sda", ("no", DEFAULT)), ("nvme0n1", None)])
def test_only_scsi_disks_have_their_wwid_checked_again(dev, expected):
    assert settings("", dev=dev).get("recheck_wwid") == expected


def test_a_file_gives_only_the_values_that_multipathd_has_loaded():
    found = origins(defaults("failback 5", "prio const"), defaults("failback 5", "prio alua", "no_path_retry 3"))
    assert found.from_files(("LAB", "SAN")) == [FileValue(FILE, "failback", "5")]
