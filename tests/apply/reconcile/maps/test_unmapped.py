"""The obstacles of a LUN without a map, and the exceptions that lift them."""

from collections import Counter

import pytest

from apply.multipathd.topology import DaemonSnapshot, Topology, parse_paths
from apply.options.posix_regex import Regex, compile_regex, exact_pattern
from apply.reconcile.maps.unmapped import MAX_ADMITTED, MapRules, PathDevice
from apply.syntax.reader import read_conf

FILE = "/etc/multipath.conf"
UDEV = frozenset({"ID_BUS", "ID_SERIAL", "ID_WWN"})
PATHS = [PathDevice(dev, "3600a", "NETAPP", "LUN C-Mode", "scsi:iscsi", 1 << 30, UDEV) for dev in ("sdb", "sdc")]
SAME_ARRAY = PathDevice("sdd", "3600b", "NETAPP", "LUN C-Mode", "scsi:fcp", 1 << 30, UDEV)
LOCAL = PathDevice("sda", "SSD_1", "ATA", "SSD", "", 1 << 30, UDEV | {"ID_ATA"})
BUILT_IN = 'blacklist_exceptions {\nproperty "(SCSI_IDENT_|ID_WWN)"\n}\n'


def section(name, *lines):
    return "\n".join([f"{name} {{", *lines, "}", ""])


def obstacles(text="", *, paths=PATHS, others=(LOCAL, SAME_ARRAY), allowed=("3600a",), running=None, listed=False):
    lun_paths = parse_paths("\n".join(f"3600a|1:0:0:1|{path.dev}|1.0G|[orphan]||V,P" for path in paths if listed))
    daemon = DaemonSnapshot(1, read_conf(BUILT_IN + text if running is None else running), Topology(()), lun_paths)
    return list(MapRules(daemon, {FILE: text}, allowed, [*others, *paths]).obstacles(paths))


@pytest.mark.parametrize(
    ("mode", "paths", "is_needed"), [("strict", 2, True), ("yes", 2, False), ("yes", 1, True), ("no", 1, False), ("greedy", 2, False)]
)
def test_the_allow_list_depends_on_find_multipaths(mode, paths, is_needed):
    text = section("defaults", f"find_multipaths {mode}")
    assert [(item.cause, item.value) for item in obstacles(text, paths=PATHS[:paths], allowed=())] == [("allow-list", mode)] * is_needed
    assert not obstacles(text, paths=PATHS[:paths])


@pytest.mark.parametrize(
    ("rule", "exception", "admits"),
    [
        ('wwid ".*"', "", []),
        ('devnode "^sd"', 'devnode "^sd[a-z]"', ["sda (SSD_1)", "sdd (3600b)"]),
        ('devnode "^sdc$"', 'devnode "^sd[a-z]"', []),
        ('device {\nvendor ".*"\n}', 'device { vendor "^NETAPP$" product "^LUN C-Mode$" }', ["sdd (3600b)"]),
        ('protocol "scsi"', 'protocol "^scsi:iscsi$"', []),
        ('property "ID_BUS"', 'property "^ID_BUS$"', ["sda (SSD_1)", "sdd (3600b)"]),
    ],
)
def test_a_rule_is_named_with_its_place_and_the_narrowest_exception(rule, exception, admits):
    text = "# local\n" + section("blacklist", rule)
    [found] = obstacles(text)
    assert (found.cause, found.place, found.exception, list(found.admits)) == ("blacklist", f"{FILE}:3", exception, admits)
    lines = (exception or 'wwid "^3600a$"').replace("{ ", "{\n").replace(" product", "\nproduct").replace(" }", "\n}")
    assert not obstacles(text + section("blacklist_exceptions", lines))


def test_the_first_exception_for_a_property_is_never_advised():
    text = section("blacklist", 'property "ID_BUS"')
    assert [(item.value, item.exception) for item in obstacles(text, running=text)] == [('property "ID_BUS"', "")]


def test_rules_for_other_disks_are_no_obstacle():
    assert not obstacles(section("blacklist", 'wwid "^SSD"', 'devnode "^sda$"', 'property "ID_ATA"', 'device {\nvendor "ATA"\n}'))


def test_each_kind_of_rule_needs_its_own_exception_and_others_may_still_exclude_a_disk():
    by_device, by_wwid = obstacles(section("blacklist", 'wwid ".*"', 'device {\nvendor "NETAPP"\n}'))
    assert (by_device.value, by_device.admits, by_wwid.value) == ('device { vendor "NETAPP" }', (), 'wwid ".*"')


def test_a_rule_that_only_the_daemon_has_counts_unless_it_lists_the_paths():
    running = section("blacklist", 'wwid "3600a"')
    assert [(item.cause, item.place) for item in obstacles(running=running)] == [("blacklist", "")]
    assert not obstacles(running=running, listed=True)


def test_a_missing_property():
    paths = [path._replace(properties=frozenset({"ID_SERIAL", "ID_SCSI_SERIAL"})) for path in PATHS]
    others = [LOCAL._replace(properties=frozenset({"ID_SERIAL"}))]
    [found] = obstacles(paths=paths, others=others)
    assert (found.cause, found.exception, found.admits) == ("missing-property", 'property "^ID_SCSI_SERIAL$"', ())
    assert not obstacles(paths=paths, running=""), "this distribution requires no property"
    assert not obstacles(paths=paths, listed=True)
    [found] = obstacles(paths=[path._replace(properties=frozenset({"ID_BUS"})) for path in PATHS])
    assert (found.value, found.exception) == ("ID_SERIAL", "")
    assert not obstacles(paths=[path._replace(properties=frozenset()) for path in PATHS]), "udev has no record yet"


def test_paths_that_differ_in_size():
    [found] = obstacles(paths=[PATHS[0], PATHS[1]._replace(size_bytes=512)])
    assert (found.cause, found.value) == ("sizes-differ", "sdc has 512 bytes, sdb has 1,073,741,824 bytes")
    assert not obstacles(paths=[PATHS[0], PATHS[1]._replace(size_bytes=0)])


@pytest.mark.parametrize("text", ["a.b", "x+(y)[z]{1}|$^*?\\", 'a"b'])
def test_an_exact_pattern_matches_only_its_text(text):
    pattern = compile_regex(read_conf(section("blacklist", f"wwid {exact_pattern(text)}")).merged("blacklist")["wwid"])
    assert pattern.matches(text) and not pattern.matches(f"{text}0") and not pattern.matches("a-b")


def test_the_work_for_a_lun_does_not_grow_with_the_other_luns(monkeypatch):
    searches, texts = [], []
    monkeypatch.setattr("apply.reconcile.maps.unmapped.array_setting", lambda *search: searches.append(search))
    monkeypatch.setattr("apply.reconcile.maps.unmapped.sanitize", lambda text: texts.append(text) or text)
    text, disks = section("blacklist", 'devnode "^sd"'), [PATHS[0]._replace(dev=f"sda{n}", wwid=f"3600{n}") for n in range(50)]
    rules = MapRules(DaemonSnapshot(1, read_conf(BUILT_IN + text), Topology(()), {}), {FILE: text}, (), disks)
    assert {next(rules.obstacles([disk])).more_admitted for disk in disks} == {49 - MAX_ADMITTED}
    assert len(searches) == 1 and len(texts) <= 5 * len(disks)


def test_a_path_that_no_rule_matches_is_not_compared_with_every_exception(monkeypatch):
    text = section("blacklist_exceptions", *(f'wwid "^3700{n}$"' for n in range(50)))
    disks, subjects, matches = [PATHS[0]._replace(dev=f"sda{n}", wwid=f"3600{n}") for n in range(50)], Counter(), Regex.matches
    daemon = DaemonSnapshot(1, read_conf(BUILT_IN + text), Topology(()), {})
    rules = MapRules(daemon, {FILE: text}, [disk.wwid for disk in disks], disks)
    monkeypatch.setattr(Regex, "matches", lambda regex, subject: subjects.update([subject]) or matches(regex, subject))
    assert not any(list(rules.obstacles([disk])) for disk in disks)
    assert subjects["36007"] == 0 and subjects["ID_SERIAL"] < 2 * len(disks)
