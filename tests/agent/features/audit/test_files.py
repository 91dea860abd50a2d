"""The checks of the host's own files, each with a fault and with a similar setup that is sound."""

from pathlib import Path

import pytest

from agent.features.audit.facts.files import MAX_FAULTS, check_files
from apply.config.importing.multipath_conf import read_multipath_conf
from apply.files.audit.claimed_disks import claimed_disks
from apply.files.audit.ignored_lines import Dialect, ignored_lines
from apply.files.host_paths import HostPaths
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, LunPaths, Map, PathGroup, Topology
from apply.syntax.keywords import FILE_GRAMMAR
from apply.syntax.reader import read_conf
from tests.agent.features.audit.conf_sections import WWID, device, section


def multipath(wwid, setting="alias data"):
    return section("multipaths", section("multipath", f"wwid {wwid}", setting))


@pytest.fixture
def check(tmp_path):
    """Return the facts of a host with one DellEMC ME5 LUN and this file. multipathd has `loaded` the same text by default."""

    def run(text, loaded=None, version=(0, 9, 4)):
        paths = HostPaths(tmp_path / "multipath", tmp_path)
        paths.main_conf.write_text(text, errors="surrogateescape")
        luns = {WWID: LunPaths(WWID, {"sda": "1:0:0:1"}, True, "DellEMC", "ME5", 1)}
        topology = Topology((Map(WWID, vend="DellEMC", prod="ME5"),))
        return check_files(paths, DaemonSnapshot(1, read_conf(text if loaded is None else loaded), topology, luns), version)

    return run


@pytest.mark.parametrize(
    ("text", "evidence"),
    [
        ("defaults {\n", "never closed"),
        (section("defaults", "failback inmediate"), "line 2: failback cannot be 'inmediate'"),
        (section("defaults", "no_path_retrys 5"), "did you mean no_path_retry?"),
        (section("default", "no_path_retry 5"), "did you mean defaults?"),
        (device("A", "B", "polling_interval 5"), "'polling_interval' in the section device"),
        (section("defaults", "auto_resize grow_only"), "0.9.4 ignores auto_resize"),
        (section("defaults", "flush_on_last_del unused"), "ignores flush_on_last_del unused"),
        (section("defaults", "getuid_callout x"), "no longer supports"),
        (section("devices", section("device", "vendor A")), "without product"),
    ],
)
def test_an_ignored_line_is_reported(check, text, evidence):
    [error] = check(text, loaded="").errors
    assert evidence in error.evidence


def test_keywords_of_a_newer_or_patched_daemon_are_no_errors(check):
    text = section("defaults", "auto_resize grow_only", "flush_on_last_del unused")
    assert not check(text, loaded="", version=(0, 11, 1)).errors
    assert not check(text + section("overrides", "vendor_extension yes")).errors


def test_the_configuration_that_a_real_daemon_prints_has_no_ignored_line():
    text = (Path(__file__).parents[3] / "data/captures/03_healthy_2paths/config_local.out").read_text()
    assert not list(ignored_lines(FILE_GRAMMAR, read_conf(text), Dialect((0, 9, 4))))


def test_many_errors_are_counted_and_stray_bytes_are_escaped(check):
    errors = check(section("defaults", *(f"word\udcff{number} 1" for number in range(MAX_FAULTS + 5))), loaded="").errors
    assert len(errors) == MAX_FAULTS + 1 and "not listed" in errors[-1].evidence
    assert all(error.evidence.encode() for error in errors)


def test_an_unreadable_file_is_not_taken_for_an_empty_one(tmp_path):
    paths = HostPaths(tmp_path / "multipath", tmp_path)
    paths.main_conf.symlink_to(paths.main_conf)
    assert "cannot read" in check_files(paths, None, None).unread[0]


@pytest.mark.parametrize("model", [("DellEMC", "ME4"), ("DELL", "ME5"), ("dellemc", "me5"), ("DellEMC", "PowerVault ME5024")])
def test_a_section_that_nearly_matches_shows_what_the_lun_reports(check, model):
    [miss] = check(device(*model)).missed_settings
    assert 'reports vendor "DellEMC" and product "ME5"' in miss.evidence


@pytest.mark.parametrize("written", [WWID.upper(), WWID[1:], f"naa.{WWID[1:]}"])
def test_a_wwid_in_another_notation_is_reported(check, written):
    [miss] = check(multipath(written)).missed_settings
    assert f"has the WWID {WWID}" in miss.evidence


@pytest.mark.parametrize(
    "text",
    [
        device("Dell", "^ME"),
        device("PURE", "FlashArray"),
        device("DellEMC", "PowerStore"),
        device("DellEMC", "ME4") + device("DellEMC", "ME5"),
        multipath(WWID),
        multipath(WWID[:-1] + "1"),
        section("defaults", "no_path_retry 5") + device("DellEMC", "ME5"),
    ],
)
def test_sections_that_match_or_serve_other_luns_are_sound(check, text):
    facts = check(text)
    assert not facts.missed_settings and not facts.errors


def test_a_default_that_the_built_in_entry_hides_is_reported(check):
    text = section("defaults", "no_path_retry queue")
    [miss] = check(text, loaded=text + device("DellEMC", "ME5")).missed_settings
    assert "reaches no LUN" in miss.evidence and "sets 18" in miss.evidence
    assert not check(text, loaded=text + device("DellEMC", "ME5", "no_path_retry queue")).missed_settings


@pytest.mark.parametrize("text", [section("defaults", "no_path_retry 18"), device("DellEMC", "ME5"), multipath(WWID, "no_path_retry 18")])
def test_a_change_that_multipathd_has_not_read_is_reported(check, text):
    [miss] = check(text, loaded=text.replace("18", "5")).missed_settings
    assert "has not read no_path_retry 18" in miss.evidence
    assert not check(text.replace("18", "0"), loaded=text.replace("18", "fail")).missed_settings


@pytest.mark.parametrize(
    ("keyword", "old", "new"),
    [("polling_interval", 5, 10), ("path_checker", "tur", "directio"), ("user_friendly_names", "yes", "no"), ("skip_kpartx", "no", "yes")],
)
def test_unread_changes_of_path_checks_and_names_are_reported(check, keyword, old, new):
    text = section("defaults", f"{keyword} {new}")
    assert check(text, loaded=section("defaults", f"{keyword} {old}")).missed_settings
    assert not check(text).missed_settings


def test_an_alias_that_two_luns_have_is_reported(check):
    other = multipath("3600140500000000000000000000000ff", "alias shared")
    [miss] = check(other + multipath(WWID, "alias shared")).missed_settings
    assert "also given to another WWID" in miss.evidence
    assert not check(other + multipath(WWID, "alias own")).missed_settings


def test_a_polling_interval_that_multipathd_has_capped_was_read(check):
    loaded = section("defaults", "polling_interval 8", "max_polling_interval 8")
    assert not check(section("defaults", "polling_interval 10"), loaded=loaded).missed_settings


def test_the_rule_for_a_claimed_disk_excludes_no_other_lun():
    def tgt_map(name, **path):
        return Map(name, name, vend="IET", prod="VIRTUAL-DISK", path_groups=(PathGroup(paths=(DaemonPath(**path),)),))

    longhorn, san = tgt_map("a", target_wwnn="iqn.2019-10.io.longhorn:pvc-1"), tgt_map("b", target_wwnn="iqn.2001-04.com.example:san")
    assert not list(claimed_disks([san]))
    assert 'vendor "^IET$"' in next(claimed_disks([longhorn])).cure
    assert 'wwid "^a$"' in next(claimed_disks([longhorn, san])).cure
    assert 'devnode "^rbd[0-9]"' in next(claimed_disks([tgt_map("c", dev="rbd0")])).cure


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        (device("A", "B", "polling_interval 5"), "Move the keyword to defaults"),
        (section("defaults", "devnode sdb"), "Move the keyword to blacklist or blacklist_exceptions"),
        (section("defaults", "alias data"), "Move the keyword to multipaths { multipath { } }"),
        ("verbosity 3\n", "Move the keyword to defaults"),
    ],
)
def test_the_audit_and_the_import_name_the_same_place_for_a_keyword(check, text, hint):
    [error] = check(text, loaded="").errors
    [note] = read_multipath_conf(text).notes
    assert note.hint == hint and error.cure.startswith(f"{hint}. ")


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        (section("devnode_blacklist", "devnode sdb"), "rename the section to `blacklist`"),
        (section("device", "vendor A", "product B"), "Move the section into devices { }"),
        (section("defaults", "default_no_path_retry 3"), "Write the keyword as `no_path_retry`"),
        (section("defaults", "path_selector round-robin"), 'Write the line as `path_selector "round-robin 0"`'),
        (section("defaults", "failback soon"), "Correct or remove the line"),
    ],
)
def test_the_audit_suggests_the_correction_that_the_import_makes(check, text, hint):
    [error] = check(text, loaded="").errors
    assert hint in error.cure


@pytest.mark.parametrize(
    ("text", "loaded"),
    [
        (section("defaults", "path_checker tur", "checker directio"), section("defaults", "path_checker directio")),
        (
            device("DellEMC", "ME5") + device(".*", ".*", "no_path_retry 12") + device("DellEMC", "ME5", "failback 5"),
            device(".*", ".*", "no_path_retry 12") + device("DellEMC", "ME5", "no_path_retry 18\nfailback 5"),
        ),
    ],
    ids=["a later synonym", "a merged entry that moves"],
)
def test_a_value_that_another_line_overrides_has_still_been_read(check, text, loaded):
    assert not check(text, loaded).missed_settings


def test_an_unread_device_section_is_reported_although_another_entry_has_its_value(check):
    [miss] = check(device(".*", ".*") + device("DellEMC", "ME5"), loaded=device(".*", ".*")).missed_settings
    assert "has not read no_path_retry 18" in miss.evidence
