"""Syntax checks of the overrides text, which follow multipathd's tokens and errors."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.syntax.lexer import quote
from apply.syntax.overrides import MAX_FINDINGS, MAX_LINE_BYTES, MAX_OVERRIDES_BYTES, check_overrides_text
from apply.syntax.reader import parse_conf
from store.codes.entry import Severity

GOOD = """\
# site
devices {
	device {
		vendor "PURE"   # array
		product "2.5"" SSD"
		path_selector "service-time 0"
		features "1 retain_attached_hw_handler"
		hardware_handler "1 alua"
		path_checker tur
	}
}
overrides {
	dev_loss_tmo 600 ! seconds
	protocol {
		type "scsi:fcp"
		fast_io_fail_tmo 5
	}
}
blacklist {
	devnode "^(ram|zram)[0-9]"
	device {
		vendor "Größe"
	}
}
defaults {
	user_friendly_names no
	find_multipaths "strict"
}
"""


def errors(text):
    return [(p.code, p.message) for p in check_overrides_text(text) if p.severity is Severity.ERROR]


def test_a_good_text_has_no_problem():
    assert check_overrides_text(GOOD) == ()


def test_a_good_text_is_read_into_sections():
    root, faults = parse_conf(GOOD)
    assert faults == () and [s.keyword for s in root.children] == ["devices", "overrides", "blacklist", "defaults"]
    device = root.children[0].children[0]
    assert [(s.keyword, s.value, s.line) for s in device.children[:2]] == [("vendor", "PURE", 4), ("product", '2.5" SSD', 5)]


@pytest.mark.parametrize(
    ("text", "line", "words"),
    [
        ("defaults {\n", 1, "never closed"),
        ("}\n", 1, "has no matching '{'"),
        ("defaults\n{\n}\n", 1, "on the same line"),
        ("defaults {\n} x\n", 2, "follows '}'"),
        ("defaults { prio alua\n}\n", 1, "follows '{'"),
        ("defaults {\n\tprio\n}\n", 2, "has no value"),
        ("defaults {\n\tpath_selector round-robin 0\n}\n", 2, "in double quotes"),
        ('defaults {\n\tprio "alua\n}\n', 2, "closing quote"),
        ('defaults {\n\tprio "alua" "x"\n}\n', 2, "after the closing quote"),
        ('defaults {\n\t"prio" alua\n}\n', 2, "cannot begin with"),
        ("{\n}\n", 1, "cannot begin with"),
        ("defaults {\n\tprio }\n}\n", 2, "must be in double quotes"),
        ("prio alua\n", 1, "outside of a section"),
        ("mutipaths {\n}\n", 1, "no section 'mutipaths'"),
        ("device {\n}\n", 1, "no section 'device' at the top"),
        ("defaults {\n\tdevice {\n\t}\n}\n", 2, "no section 'device' in 'defaults'"),
        ("multipaths {\n\tmultipath {\n\t}\n}\n", 1, "individual LUNs"),
        ("defaults {\r\n}\n", 1, "CR"),
        ("defaults {\n\tprio \0\n}\n", 2, "NUL"),
        ("defaults {\n\tprio größe\n}\n", 2, "not ASCII"),
        ("\ufeffdefaults {\n}\n", 1, "not ASCII"),
        ("# \ud800\n", 1, "UTF-8"),
        ("# " + "x" * MAX_LINE_BYTES, 1, "longer than"),
        ("defaults {\n\tuser_friendly_names yes\n}\n", 2, "it is always 'no'"),
        ("devices {\n\tdevice {\n\t\tuser_friendly_names 1\n\t}\n}\n", 3, "it is always 'no'"),
        ("overrides {\n\tuser_friendly_names yes\n}\n", 2, "it is always 'no'"),
        ("defaults {\n\tfind_multipaths greedy\n}\n", 2, "cannot be 'greedy': it is 'strict', except on a node that keeps"),
        ("defaults {\n\tuid_attribute ID_X\n}\n", 2, "cannot be set"),
        ("defaults {\n\twwids_file /x\n}\n", 2, "cannot be set"),
        ("devices {\n\tdevice {\n\t\tgetuid_callout x\n\t}\n}\n", 3, "cannot be set"),
        ("defaults {\n\tpolling_interval x\n}\n", 2, "polling_interval cannot be"),
        ("defaults {\n\tpath_selector round-robin\n}\n", 2, "path_selector cannot be"),
        ('defaults {\n\tpath_selector "fastest 0"\n}\n', 2, "path_selector cannot be"),
        ('defaults {\n\tpath_selector ""\n}\n', 2, "path_selector cannot be"),
        ("defaults {\n\tpath_checker turr\n}\n", 2, "path_checker cannot be"),
        ("overrides {\n\tprio nosuch\n}\n", 2, "prio cannot be"),
        ('overrides {\n\tfeatures "1 nosuch"\n}\n', 2, "features cannot be"),
        ('defaults {\n\tpartition_delimiter "/UNSET/"\n}\n', 2, "partition_delimiter cannot be"),
        ('devices {\n\tdevice {\n\t\thardware_handler "1 nosuch"\n\t}\n}\n', 3, "hardware_handler cannot be"),
    ],
)
def test_errors_name_their_line(text, line, words):
    found = errors(text)
    assert [message for _, message in found if message.startswith(f"line {line}, column ") and words in message], found


@pytest.mark.parametrize(
    ("text", "code", "place", "words", "hint"),
    [
        ("defaults {\n\tverbosity 9\n}\n", "overrides-value", (2, 12), "capped at 4 by multipathd", ""),
        ("overrides {\n\tno_path_retry -1\n}\n", "overrides-value", (2, 16), "-1 is capped at 1", ""),
        ("overrides {\n\tfailback soon\n}\n", "overrides-value", (2, 11), "multipathd ignores it", ""),
        ("overrides {\n\tdev_loss_tmo 30s\n}\n", "overrides-value", (2, 15), "misread as 30 by multipathd", ""),
        ("defaults {\n\treservation_key zz\n}\n", "overrides-value", (2, 18), "multipathd ignores it", ""),
        (
            "overrides {\n\tno_path_rety 5\n}\n",
            "overrides-keyword",
            (2, 2),
            "there is no keyword 'no_path_rety'",
            "Did you mean no_path_retry?",
        ),
        ("overrides {\n\tpolling_interval 5\n}\n", "overrides-keyword", (2, 2), "in 'overrides'", "Move the keyword to defaults"),
        (
            'defaults {\n\thardware_handler "0"\n}\n',
            "overrides-keyword",
            (2, 2),
            "in 'defaults'",
            "Move the keyword to devices { device { } }",
        ),
        ("defaults {\n\trr_min_io 1\n}\n", "overrides-obsolete", (2, 2), "no effect", ""),
        (
            "overrides {\n\tno_path_retry queue\n}\n",
            "overrides-queueing",
            (2, 16),
            "hang",
            "Once any outage is over, set no_path_retry to a number of checks to limit the wait",
        ),
        (
            'overrides {\n\tfeatures "1 queue_if_no_path"\n}\n',
            "overrides-queueing",
            (2, 11),
            "hang",
            "Once any outage is over, set no_path_retry to a number of checks to limit the wait",
        ),
        ("overrides {\n\tprio alua\n\tprio rdac\n}\n", "overrides-duplicate", (3, 2), "the last value applies (first in line 2)", ""),
        ("overrides {\n}\noverrides {\n}\n", "overrides-duplicate", (3, 1), "allowed only once (first in line 1)", ""),
        (
            "devices {\n  device {\n\tvendor X\n }\n}\n",
            "overrides-incomplete",
            (2, 3),
            "without product",
            "Specify vendor and product as regular expressions",
        ),
        (
            "devices {\n  device {\n }\n}\n",
            "overrides-incomplete",
            (2, 3),
            "without vendor and product",
            "Specify vendor and product as regular expressions",
        ),
        ("blacklist {\n  device {\n }\n}\n", "overrides-incomplete", (2, 3), "without vendor and product", ""),
        (
            "overrides {\n\tprotocol {\n\t}\n}\n",
            "overrides-incomplete",
            (2, 2),
            "without a known type",
            "Specify a type, for example `type scsi:fcp`",
        ),
        (
            "devices {\n  device {\n\tvendor X\n\tproduct Y\n }\n  device {\n\tproduct Y\n\tvendor X\n }\n}\n",
            "overrides-duplicate",
            (6, 3),
            "same vendor and product already exists (line 2)",
            "",
        ),
    ],
)
def test_problems_that_are_only_warnings(text, code, place, words, hint):
    (problem,) = check_overrides_text(text)
    assert (problem.code, problem.severity, problem.line, problem.column, problem.hint) == (code, Severity.WARNING, *place, hint)
    assert problem.message.startswith(f"line {place[0]}, column {place[1]}: ") and words in problem.message


def test_an_interval_above_the_maximum_is_reported():
    text = "defaults {\n\tmax_polling_interval %s\n}\ndefaults {\n\tpolling_interval %s\n}\n"
    assert [(p.code, p.line) for p in check_overrides_text(text % ("7", "600"))] == [("overrides-value", 2), ("overrides-duplicate", 4)]
    assert "multipathd uses 7 for both" in check_overrides_text(text % ("7", "600"))[0].message
    assert [p.code for p in check_overrides_text(text % ("600", "600"))] == ["overrides-duplicate"]


def test_two_names_of_one_keyword_are_one():
    [found] = check_overrides_text("overrides {\n\tchecker tur\n\tpath_checker rdac\n}\n")
    assert (found.code, found.line) == ("overrides-duplicate", 3)


def test_devices_that_differ_in_their_revision_are_two():
    device = "\tdevice {\n\t\tvendor X\n\t\tproduct Y\n\t\trevision %s\n\t}\n"
    assert check_overrides_text("devices {\n" + device % "1" + device % "2" + "}\n") == ()
    assert [p.code for p in check_overrides_text("devices {\n" + device % "1" + device % "1" + "}\n")] == ["overrides-duplicate"]


def test_a_protocol_of_unknown_type_is_reported_as_dropped():
    found = check_overrides_text("overrides {\n\tprotocol {\n\t\ttype fcp\n\t\tdev_loss_tmo 5\n\t}\n}\n")
    assert [(p.code, p.line) for p in found] == [("overrides-incomplete", 2), ("overrides-value", 3)]


def test_a_protocol_is_a_rule_of_a_filter_and_a_section_of_overrides():
    assert check_overrides_text('blacklist {\n\tprotocol "scsi:usb"\n\tprotocol "cciss"\n}\n') == ()
    assert [code for code, _ in errors('overrides {\n\tprotocol "scsi:usb"\n}\n')] == ["overrides-syntax", "overrides-syntax"]


@pytest.mark.parametrize("rule", ['wwid "("', 'devnode "[a"', 'property "*x"', 'protocol "a{2,1}"', 'device {\n vendor "("\n}'])
def test_a_rule_that_is_no_expression_is_refused(rule):
    assert [code for code, message in errors(f"blacklist {{\n{rule}\n}}\n") if "not a valid regular expression" in message] == [
        "overrides-value"
    ]


def test_rules_that_are_too_large_together_are_refused():
    rules = "".join(f'devnode "(a{{1,100}}){{1,18}}{n}"\n' for n in range(50))
    (problem,) = check_overrides_text(f"blacklist {{\n{rules}}}\n")
    assert problem.severity is Severity.ERROR and "too large in total" in problem.message and 30 < problem.line < 50
    assert check_overrides_text("blacklist {\n" + "".join(f'wwid "^36{n:031x}$"\n' for n in range(1300)) + "}\n") == ()


def test_only_rules_of_filters_can_be_inverted():
    assert check_overrides_text('devices {\n\tdevice {\n\t\tvendor "!*A"\n\t\tproduct "!*"\n\t}\n}\n') == ()
    assert [code for code, _ in errors('blacklist {\n\twwid "!*A"\n}\n')] == ["overrides-value"]


def test_a_typing_error_in_a_section_name_is_recognised():
    (problem,) = (p for p in check_overrides_text("mutipaths {\n}\n") if p.severity is Severity.ERROR)
    assert problem.hint == "Did you mean multipaths?"


def test_of_very_many_findings_the_errors_stay_and_the_rest_is_counted():
    text = "defaults {\n" + "x 1\n" * 1000 + "user_friendly_names yes\n}\n"
    found = check_overrides_text(text)
    assert len(found) == MAX_FINDINGS + 1 and [p.line for p in found if p.severity is Severity.ERROR] == [1002]
    assert "more problems" in found[-1].message and len([p for p in found if p.hint]) <= 20


def test_quotes_in_comments_and_values_do_not_confuse():
    assert errors('defaults {\n\tprio alua # "ö\n\tprio_args "a # ö"\n}\n') == []


def test_a_text_that_is_too_large_is_refused_unread():
    assert [code for code, _ in errors("#\n" * MAX_OVERRIDES_BYTES)] == ["overrides-too-large"]


def test_errors_come_in_the_order_of_their_lines():
    lines = [int(message.split()[1].rstrip(",")) for _, message in errors("x y\n}\nmultipaths {\n}\ndefaults {\n")]
    assert lines == sorted(lines) and len(lines) == 4


@given(st.text(st.characters(exclude_characters="\n\r\0", exclude_categories=("Cs",)), max_size=30))
def test_a_quoted_value_comes_back(value):
    root, faults = parse_conf(f"defaults {{\n\tprio_args {quote(value)}\n}}\n")
    assert faults == () and root.merged("defaults") == {"prio_args": value}


pieces = st.sampled_from(["defaults", "devices {", "device", "{", "}", "\n", "\n", " ", '"', "#", "prio", "alua", "ö", "\0", '""', "x 1\n"])


@given(st.one_of(st.lists(pieces, max_size=30).map("".join), st.text(max_size=60)))
def test_no_text_makes_the_check_fail(text):
    for problem in check_overrides_text(text):
        assert problem.key == "overrides" and "\n" not in problem.message


def test_queueing_in_features_is_harmless_with_a_numeric_no_path_retry() -> None:
    assert check_overrides_text('overrides {\n\tfeatures "1 queue_if_no_path"\n\tno_path_retry 5\n}\n') == ()
