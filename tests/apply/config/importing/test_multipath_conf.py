"""Import of a multipath.conf, line by line."""

import time

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.config.checks.lint import check_shared_keys
from apply.config.checks.validate import check_edit, has_errors
from apply.config.host_facts import NO_HOST_FACTS
from apply.config.importing.multipath_conf import ImportedFile, is_multipath_conf, plan_import, read_multipath_conf
from apply.config.model import build_model
from store.codes.entry import Severity
from store.section_config import format_document

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "3600a098038314353763f505349676e35"

RHEL = """\
# device-mapper-multipath configuration file
defaults {
	user_friendly_names yes
	find_multipaths yes
}
"""

WIKI = f"""\
blacklist {{
        wwid .*
}}
blacklist_exceptions {{
        wwid "{A}"
        wwid "^{B}$"
}}
multipaths {{
  multipath {{
        wwid "{A}"
        alias mylun
  }}
}}
defaults {{
        polling_interval        2
        path_selector           "round-robin 0"
        path_grouping_policy    multibus
        uid_attribute           ID_SERIAL
        rr_min_io               100
        failback                immediate
        no_path_retry           queue
        user_friendly_names     yes
}}
"""

VDSM = """\
# VDSM REVISION 2.2
defaults {
    polling_interval            5
    max_polling_interval        20
    no_path_retry               16
    user_friendly_names         no
    flush_on_last_del           yes
    fast_io_fail_tmo            5
    dev_loss_tmo                30
    max_fds                     4096
}
blacklist {
        protocol "(scsi:adt|scsi:sbp)"
}
overrides {
      # Bounded queueing
      no_path_retry            16
}
"""

TRUENAS = """\
# Konfiguration für TrueNAS über zwei Wege
defaults {
    user_friendly_names no   # keine Größe
    find_multipaths     no
    polling_interval    10
}
blacklist {
    devnode "^sd[a-c]$"   # lokale Platten
}
devices {
    device {
        vendor  "TrueNAS"
        product "iSCSI Disk"
        path_grouping_policy group_by_prio
        hardware_handler "1 alua"
        path_checker "tur"
    }
}
"""


def notes(found: ImportedFile) -> list[tuple[int, str]]:
    return [(note.line, note.code) for note in found.notes]


def test_the_file_of_mpathconf_is_all_pinned() -> None:
    found = read_multipath_conf(RHEL)
    assert found.sections == {"defaults": {}} and found.overrides == ""
    assert notes(found) == [(3, "pinned-option"), (4, "pinned-option")]
    assert found.notes[0].message.startswith("line 3, column 2: user_friendly_names is skipped") and "bindings" in found.notes[0].hint
    assert "a new LUN has no map until" in found.notes[1].hint and 'multipath.find_multipaths = "host"' in found.notes[1].hint
    assert plan_import(found, {}, NO_HOST_FACTS)[0] == {}


def test_a_file_in_the_style_of_the_wiki() -> None:
    found = read_multipath_conf(WIKI)
    assert found.sections == {
        f"wwid/{A}": {"alias": "mylun"},
        "defaults": {
            "polling-interval": "2",
            "path-selector": "round-robin",
            "path-grouping-policy": "multibus",
            "failback": "immediate",
            "no-path-retry": "queue",
        },
    }
    rules = f'blacklist {{\n\twwid ".*"\n}}\nblacklist_exceptions {{\n\twwid "{A}"\n\twwid "^{B}$"\n}}\n'
    assert found.overrides == rules
    assert notes(found) == [(6, "import-exception"), (18, "refused-option"), (19, "refused-option"), (22, "pinned-option")]
    assert (
        B in found.notes[0].message
        and found.notes[0].hint == f"To add the LUN, run `pathmesh lun add {B}`"
        and found.notes[0].severity is Severity.INFO
    )
    changes, _ = plan_import(found, {}, NO_HOST_FACTS)
    assert changes["overrides"] == {"text": rules}


def test_the_file_of_vdsm() -> None:
    found = read_multipath_conf(VDSM)
    assert notes(found) == []
    assert found.sections["defaults"]["flush-on-last-del"] == "always" and found.sections["defaults"]["max-fds"] == "4096"
    assert found.overrides == 'blacklist {\n\tprotocol "(scsi:adt|scsi:sbp)"\n}\noverrides {\n\tno_path_retry "16"\n}\n'


@pytest.mark.parametrize("written", [f"0x{A[1:]}", f"naa.{A[1:].upper()}", f"mpath-{A}"])
def test_a_lun_is_imported_under_its_normalized_wwid(written: str) -> None:
    found = read_multipath_conf(f'multipaths {{\n multipath {{\n  wwid "{written}"\n  alias a\n }}\n}}\n')
    assert found.sections == {f"wwid/{A}": {"alias": "a"}}


def test_comments_that_are_not_ascii_do_no_harm() -> None:
    found = read_multipath_conf(TRUENAS)
    assert notes(found) == [(4, "pinned-option")]
    assert found.sections == {"defaults": {"polling-interval": "10"}}
    assert '\tdevnode "^sd[a-c]$"\n' in found.overrides and '\t\tproduct "iSCSI Disk"\n' in found.overrides
    assert "Größe" not in found.overrides


@pytest.mark.parametrize(
    ("text", "line", "code", "words"),
    [
        ("mutipaths {\n\tmultipath {\n\t\twwid x\n\t}\n}\n", 1, "import-unknown", "Did you mean multipaths?"),
        ("defaults\n{\n\tpolling_interval 7\n}\n", 1, "overrides-syntax", "on the same line"),
        ("defaults {\n\tpolling_interval 7 # " + "x" * 1100 + "\n}\n", 2, "overrides-syntax", "has no value"),
        ("defaults {\n\tpolling_interval 7\n}\n}\n", 4, "overrides-syntax", "has no matching '{'"),
        ("polling_interval 7\n", 1, "import-syntax", "outside of a section"),
        ("defaults {\n\tpolling_interval 7 8\n}\n", 2, "overrides-syntax", "only the first word"),
        ("defaults {\n\tpolling_interval abc\n}\n", 2, "bad-value", "must be"),
        ("defaults {\n\tno_path_retry -1\n}\n", 2, "bad-value", "-1 is capped at 1"),
        ("defaults {\n\tfailback 0\n}\n", 2, "bad-value", "treated as unset"),
        ("defaults {\n\tselector x\n}\n", 2, "unknown-option", "Did you mean path-selector?"),
        ("defaults {\n\talias x\n}\n", 2, "unknown-option", "unknown option 'alias'"),
        ("defaults {\n\tmin_paths 1\n}\n", 2, "import-unknown", "no such keyword"),
        ("defaults {\n\tmultipath {\n\t}\n}\n", 2, "import-unknown", "no such section"),
        ("defaults {\n\tpg_timeout 5\n}\n", 2, "refused-option", "ignores it"),
        ("defaults {\n\tbindings_file /x\n}\n", 2, "refused-option", "does not support moving"),
        ("multipaths {\n\tmultipath {\n\t\talias x\n\t}\n}\n", 2, "import-no-wwid", "it has no wwid"),
        ("multipaths {\n\tmultipath {\n\t\twwid sda\n\t}\n}\n", 2, "bad-wwid", "device name"),
        ('multipaths {\n\tmultipath {\n\t\twwid "^3.*"\n\t}\n}\n', 2, "bad-wwid", "not a WWID"),
        ("multipaths {\n\tdevice {\n\t}\n}\n", 2, "import-unknown", "does not belong"),
        (f"multipaths {{\n\tmultipath {{\n\t\twwid {A}\n\t\talias mpatha\n\t}}\n}}\n", 4, "bad-value", "multipathd generates such names"),
        (f"multipaths {{\n\tmultipath {{\n\t\twwid {A}\n\t\tpath_checker tur\n\t}}\n}}\n", 4, "not-per-lun", "for individual maps"),
        (f"multipaths {{\n\tmultipath {{\n\t\twwid {A}\n\t\tmode 0660\n\t}}\n}}\n", 4, "refused-option", "udev"),
        ('blacklist {\n\tdevnode "[a"\n}\n', 2, "overrides-value", "not a valid regular expression"),
        ("devices {\n\tdevice {\n\t\tvendor X\n\t}\n}\n", 2, "overrides-incomplete", "without product"),
        ("overrides {\n\tuser_friendly_names yes\n}\n", 2, "overrides-pinned", "cannot be 'yes': it is always 'no'"),
        ("overrides {\n\tgetuid_callout /x\n}\n", 2, "overrides-pinned", "cannot be set"),
        ("overrides {\n\tno_such 1\n}\n", 2, "overrides-keyword", "there is no keyword"),
        ("overrides {\n\trr_weight uniform\n}\n", 2, "overrides-obsolete", "no effect"),
        ("overrides {\n\tprio alua\n\tprio rdac\n}\n", 2, "import-duplicate", "set again in line 3"),
        ('overrides {\n\tprio_args "a\x01b"\n}\n', 2, "overrides-encoding", "control character"),
    ],
)
def test_skipped_settings_are_reported_with_their_line(text: str, line: int, code: str, words: str) -> None:
    found = read_multipath_conf(text)
    reported = [note for note in found.notes if (note.line, note.code) == (line, code)]
    assert any(words in note.message + note.hint for note in reported), found.notes
    assert all(note.message.startswith(f"line {note.line}, column {note.column}: ") and len(note.message) < 300 for note in found.notes)
    assert not has_errors(check_edit({}, {k: v for k, v in plan_import(found, {}, NO_HOST_FACTS)[0].items() if v is not None}))


def test_valid_settings_next_to_an_error_are_imported() -> None:
    text = f"""\
defaults {{
	polling_interval 7
	path_selector "queue-length 0
	nonsense 1
}}
devices {{
	device {{
		vendor "A"
		product "B"
		path_selector "no-such 0"
		no_path_retry 9
	}}
}}
multipaths {{
	multipath {{
		wwid {A}
		no_path_retry 3
	}}
	multipath {{
		wwid {A}
		alias pool
	}}
}}
"""
    found = read_multipath_conf(text)
    assert found.sections["defaults"] == {"polling-interval": "7", "path-selector": "queue-length"}
    assert found.sections[f"wwid/{A}"] == {"no-path-retry": "3", "alias": "pool"}
    assert found.overrides == 'devices {\n\tdevice {\n\t\tvendor "A"\n\t\tproduct "B"\n\t\tno_path_retry "9"\n\t}\n}\n'
    assert notes(found) == [(3, "overrides-syntax"), (4, "unknown-option"), (10, "overrides-value"), (19, "import-duplicate")]


def test_values_mean_the_same_in_every_section() -> None:
    words = ["prio ALUA", "path_grouping_policy group-by-prio", "flush_on_last_del Yes", 'path_selector "Service-Time 0"', "checker TUR"]
    lines = "".join(f"\t{word}\n" for word in words)
    found = read_multipath_conf(f"defaults {{\n{lines}}}\noverrides {{\n{lines}}}\n")
    assert found.notes == []
    assert found.sections["defaults"] == {
        "prio": "alua",
        "path-grouping-policy": "group_by_prio",
        "flush-on-last-del": "always",
        "path-selector": "service-time",
        "path-checker": "tur",
    }
    values = [
        'prio "alua"',
        'path_grouping_policy "group_by_prio"',
        'flush_on_last_del "yes"',
        'path_selector "service-time 0"',
        'checker "tur"',
    ]
    assert found.overrides == "overrides {\n" + "".join(f"\t{value}\n" for value in values) + "}\n"


def test_old_names_of_options_and_sections_are_known() -> None:
    text = 'defaults {\n\tdefault_selector "round-robin 0"\n\tdefault_features "0"\n}\ndevnode_blacklist {\n\tdevnode x\n}\n'
    found = read_multipath_conf(text)
    assert found.sections == {"defaults": {"path-selector": "round-robin", "features": "0"}}
    assert found.overrides == 'blacklist {\n\tdevnode "x"\n}\n' and found.notes == []


def test_a_section_without_its_parent_is_imported_in_the_right_place() -> None:
    found = read_multipath_conf(f'device {{\n\tvendor "V"\n\tproduct "P"\n}}\nmultipath {{\n\twwid {A}\n\talias a\n}}\n')
    assert found.sections == {f"wwid/{A}": {"alias": "a"}} and notes(found) == [(1, "import-loose"), (5, "import-loose")]
    assert found.overrides == 'devices {\n\tdevice {\n\t\tvendor "V"\n\t\tproduct "P"\n\t}\n}\n'


def test_a_section_with_two_wwids_applies_to_neither() -> None:
    found = read_multipath_conf(f"multipaths {{\n\tmultipath {{\n\t\twwid {A}\n\t\talias a\n\t\twwid {B}\n\t\talias b\n\t}}\n}}\n")
    assert found.sections == {} and notes(found) == [(5, "import-duplicate")]


def test_foreign_line_endings_and_a_byte_order_mark_are_tolerated() -> None:
    found = read_multipath_conf("\ufeffdefaults {\r\n\tpolling_interval 7\r\n}\r\n")
    assert found.sections == {"defaults": {"polling-interval": "7"}} and not found.notes


def test_incompatible_options_are_skipped() -> None:
    luns = "".join(f"\tmultipath {{\n\t\twwid {wwid}\n\t\talias same\n\t}}\n" for wwid in (A, B))
    found = read_multipath_conf(f"multipaths {{\n{luns}}}\ndefaults {{\n\tprio_args x\n\tmarginal_path_err_sample_time 200\n}}\n")
    changes, reported = plan_import(found, {}, NO_HOST_FACTS)
    assert sorted(changes.items()) == [(f"wwid/{B}", {"alias": "same"}), (f"wwid/{A}", {})] or sorted(changes.items()) == [
        (f"wwid/{B}", {}),
        (f"wwid/{A}", {"alias": "same"}),
    ]
    assert {note.code for note in reported} == {"duplicate-alias", "prio-args", "marginal-path-incomplete"}


def test_other_settings_of_the_document_are_preserved() -> None:
    document = {
        "defaults": {"polling-interval": "5", "min-paths": "1"},
        f"wwid/{A}": {"alias": "mine", "comment": "x"},
        "storage/san": {"type": "multipath"},
        "overrides": {"text": "devices {\n}\n"},
    }
    changes, reported = plan_import(
        read_multipath_conf(VDSM + f"multipaths {{\nmultipath {{\nwwid {A}\nno_path_retry 4\n}}\n}}\n"), document, NO_HOST_FACTS
    )
    assert changes.keys() == {"defaults", f"wwid/{A}", "overrides"}
    assert changes[f"wwid/{A}"] == {"alias": "mine", "comment": "x", "no-path-retry": "4"}
    assert (changes["defaults"] or {})["min-paths"] == "1"
    assert changes["overrides"] == {"text": "devices {\n}\n" + read_multipath_conf(VDSM).overrides} and reported == ()
    same = document | {"overrides": {"text": read_multipath_conf(VDSM).overrides}}
    assert plan_import(read_multipath_conf(VDSM), same, NO_HOST_FACTS)[1] == ()


def test_an_import_does_not_hide_the_luns_of_the_document() -> None:
    found = read_multipath_conf('blacklist {\n\tdevnode ".*"\n\tdevnode "^ram"\n}\n')
    changes, reported = plan_import(found, {f"wwid/{A}": {}}, NO_HOST_FACTS)
    assert changes == {"overrides": {"text": 'blacklist {\n\tdevnode "^ram"\n}\n'}}
    assert [(note.code, note.line) for note in reported] == [("overrides-blacklist", 2)]


@pytest.mark.parametrize(
    ("text", "says"),
    [
        (RHEL, True),
        (WIKI, True),
        ("defaults\n{\n}\n", True),
        ("mutipaths {\n", True),
        ("! comment\n\n#\nblacklist {", True),
        ("defaults: global\n\tcomment a {\n", False),
        (f"# x\nwwid: {A}\n\talias a\n", False),
        ("", False),
        ("polling_interval 7\n", False),
    ],
)
def test_the_two_formats_are_distinguished(text: str, says: bool) -> None:
    assert is_multipath_conf(text) is says


pieces = st.sampled_from(
    [
        *("defaults {", "multipaths {", "multipath {", "blacklist {", "overrides {", "devices {", "device {", "protocol {", "}", "}", "}"),
        *(f"wwid {A}", f"wwid {B}", "alias x", "alias mpatha", "prio iet", "prio_args x", 'features "1 queue_if_no_path"', "x 1", '"'),
        *('devnode "("', 'devnode ".*"', "vendor A", "product B", "type scsi:fcp", "polling_interval 0", "fast_io_fail_tmo off"),
        *("dev_loss_tmo infinity", "marginal_pathgroups fpin", "san_path_err_threshold 5"),
    ]
)


@given(st.one_of(st.lists(pieces, max_size=25).map("\n".join), st.text(max_size=80)), st.booleans())
def test_any_import_result_can_be_written(text: str, beside: bool) -> None:
    document = {f"wwid/{B}": {"alias": "x"}, "defaults": {"prio": "alua"}} if beside else {}
    changes, reported = plan_import(read_multipath_conf(text), document, NO_HOST_FACTS)
    after = {**document, **{key: value for key, value in changes.items() if value is not None}}
    problems = check_edit(document, after)
    assert not has_errors(problems), problems
    assert not [p for p in build_model(after, {}).problems if p.severity is Severity.ERROR]
    format_document(after)
    assert all("\n" not in note.message for note in reported)


def test_a_reservation_key_is_a_nodes_own() -> None:
    text = f"defaults {{\n\treservation_key 0x1\n}}\nmultipaths {{\n\tmultipath {{\n\t\twwid {A}\n\t\treservation_key 0x1\n\t}}\n}}\n"
    found = read_multipath_conf(text)
    assert found.sections == {"defaults": {}, f"wwid/{A}": {}}
    assert [(note.line, note.code) for note in found.notes] == [(2, "import-reservation-key"), (7, "import-reservation-key")]
    assert all("fencing one" in note.message and "reservation-key=file" in note.hint for note in found.notes)
    assert read_multipath_conf(text.replace("0x1", "file")).sections[f"wwid/{A}"] == {"reservation-key": "file"}


def test_a_key_that_is_stored_for_all_is_named() -> None:
    def named(**options: str) -> list[str]:
        document = {"defaults": {}, f"wwid/{A}": {"alias": "a"}, f"wwid/{B}": {}}
        for key, value in options.items():
            section = {"defaults": "defaults", "a": f"wwid/{A}", "b": f"wwid/{B}"}[key]
            document[section] = {**document[section], "reservation-key": value}
        return [problem.message.partition(":")[0] for problem in check_shared_keys(build_model(document, {}))]

    assert named() == named(defaults="file", a="file") == []
    (problem,) = check_shared_keys(build_model({"overrides": {"text": "defaults {\n\treservation_key 0x1\n}\n"}}, {}))
    assert problem.key == "defaults"
    assert named(defaults="0x1", a="0x2") == ["defaults"] and named(a="0x2", b="0x3") == [f"LUN {B}, a"]


def test_thousands_of_unknown_options_are_reported_quickly() -> None:
    begun = time.process_time()
    found = read_multipath_conf("defaults {\n" + "".join(f"\tjunk{number} 1\n" for number in range(40_000)) + "}\n")
    assert len(found.notes) == 40_000 and not found.sections["defaults"]
    assert time.process_time() - begun < 5, "each was compared with all options"


@pytest.mark.parametrize("section", ["defaults", "overrides"])
def test_skipping_a_setting_is_a_warning_only_if_it_has_an_effect(section: str) -> None:
    found = read_multipath_conf(f"{section} {{\n\trr_min_io 100\n\tuid_attribute ID_WWN\n}}\n")
    assert [note.severity for note in found.notes] == [Severity.INFO, Severity.WARNING]


@pytest.mark.parametrize(("vendor", "widens"), [("ACME", True), ("[", False)])
def test_a_skipped_pattern_of_a_blacklist_entry_is_said_to_widen_it(vendor, widens):
    notes = read_multipath_conf(f'blacklist {{\ndevice {{\nvendor "{vendor}"\nproduct "["\n}}\n}}\n').notes
    [message] = [note.message for note in notes if note.line == 4]
    assert message.endswith("(skipped, so the entry matches any product)" if widens else "(skipped)")
