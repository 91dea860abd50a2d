"""Checks of the overrides against a cluster: precedence, old multipath-tools releases, and edits that hide LUNs."""

from collections.abc import Collection, Mapping, Sequence

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.config.checks.validate import check_edit, check_overrides, has_errors
from apply.config.host_facts import NoHostFacts, ReportedLun
from apply.options.option import ToolsVersion
from store.codes.entry import Severity
from store.codes.finding import Finding

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "3600a098038314353763f505349676e35"


class FakeHostFacts(NoHostFacts):
    """Host facts with fixed LUN reports, maps and oldest tools version."""

    def __init__(
        self,
        seen: Mapping[str, Sequence[ReportedLun]],
        tools: tuple[ToolsVersion, str] | None = None,
        maps: Mapping[str, Sequence[ReportedLun]] | None = None,
    ) -> None:
        self._seen, self._tools, self._maps = seen, tools, maps or {}

    def oldest_tools(self) -> tuple[ToolsVersion, str] | None:
        return self._tools

    def lun_reports(self, wwid: str) -> Sequence[ReportedLun]:
        return self._seen.get(wwid, ())

    def maps_except(self, wwids: Collection[str]) -> Mapping[str, Sequence[ReportedLun]]:
        return {wwid: seen for wwid, seen in self._maps.items() if wwid not in wwids}


SEEN = FakeHostFacts({A: [ReportedLun("n1", "PURE", "FlashArray", ("sdb",), ("scsi:fcp",))]}, ((0, 9, 4), "n2"))


def findings(document: Mapping[str, Mapping[str, str]], text: str, code: str) -> list[Finding]:
    return [p for p in check_overrides(document, text, SEEN) if p.code == code]


def test_precedence_between_settings_is_reported() -> None:
    document = {
        "defaults": {"no-path-retry": "5", "path-selector": "queue-length", "failback": "manual"},
        f"wwid/{A}": {"no-path-retry": "7"},
        f"wwid/{B}": {"no-path-retry": "8"},
    }
    text = """\
devices {
	device {
		vendor "PURE"
		product "Flash"
		no_path_retry 3
	}
}
overrides {
	no_path_retry 12
	path_selector "queue-length 0"
	failback immediate
}
defaults {
	verbosity 3
	failback followover
	mode 0660
}
"""
    reported = [(p.line, p.message.partition(": ")[2], p.hint) for p in findings(document, text, "overrides-winner")]
    section = "in the defaults section of the configuration"
    assert reported == [
        (5, f"no_path_retry '3' takes precedence over '5' {section}, which then acts only as a default, for other arrays too", ""),
        (9, f"no_path_retry '12' takes precedence over '5' {section}", ""),
        (9, "no_path_retry '12' takes precedence over the value in the device section in line 2", ""),
        (9, f"no_path_retry '12' does not apply to LUN {B} and 1 more LUNs, because a LUN's own option takes precedence", ""),
        (11, f"failback 'immediate' takes precedence over 'manual' {section}", ""),
        (
            14,
            "verbosity can also be set in the defaults section of the configuration",
            "To set it there, run `pathmesh defaults set verbosity=3`",
        ),
        (15, f"failback 'followover' takes precedence over 'manual' {section}", ""),
    ]
    assert {p.severity for p in findings(document, text, "overrides-winner")} == {Severity.INFO}


def test_an_edit_of_defaults_that_overrides_shadow_is_reported() -> None:
    before = {"defaults": {"no-path-retry": "5"}, "overrides": {"text": "overrides {\n\tno_path_retry 12\n}\n"}}
    (reported,) = check_edit(before, before | {"defaults": {"no-path-retry": "6"}}, SEEN)
    assert "'12' takes precedence over '6'" in reported.message
    assert check_edit(before, before | {f"wwid/{A}": {}}, SEEN) == []


@pytest.mark.parametrize(
    ("text", "line", "words"),
    [
        ("overrides {\n\tdetect_pgpolicy yes\n}\n", 2, "0.9.4 on node n2 does not support detect_pgpolicy yes"),
        ("overrides {\n\tpath_grouping_policy group_by_tpg\n}\n", 2, "does not support path_grouping_policy group_by_tpg"),
        ("defaults {\n\tmax_retries 2\n}\n", 2, "does not support max_retries 2"),
        (
            "devices {\n device {\n  vendor A\n  product B\n  flush_on_last_del never\n }\n}\n",
            5,
            "does not support flush_on_last_del never",
        ),
    ],
)
def test_settings_unknown_to_the_oldest_tools_are_a_warning(text: str, line: int, words: str) -> None:
    (problem,) = findings({}, text, "overrides-unsupported")
    assert (
        (problem.severity, problem.line) == (Severity.WARNING, line)
        and words in problem.message
        and problem.hint.startswith("Upgrade to multipath-tools 0.9.")
    )


def test_a_section_that_the_oldest_tools_do_not_know() -> None:
    text = "overrides {\n\tprotocol {\n\t\ttype scsi:fcp\n\t\tfast_io_fail_tmo 5\n\t}\n}\n"
    assert findings({}, text, "overrides-unsupported") == []
    old = FakeHostFacts({}, ((0, 8, 9), "n1"))
    (problem,) = (p for p in check_overrides({}, text, old) if p.code == "overrides-unsupported")
    assert "does not support protocol and ignores it" in problem.message and problem.line == 2


def test_options_that_the_oldest_tools_do_not_know_are_a_warning_too() -> None:
    (problem,) = check_edit({}, {"defaults": {"auto-resize": "never"}}, SEEN)
    assert (problem.code, problem.severity, problem.option) == ("unsupported-option", Severity.WARNING, "auto-resize")
    assert check_edit({}, {"defaults": {"polling-interval": "5"}}, SEEN) == []


HIDES_A = 'blacklist {\n\tdevnode "^sdb$"\n}\n'


def test_overrides_that_hide_a_lun_are_refused() -> None:
    before: dict[str, dict[str, str]] = {f"wwid/{A}": {}, f"wwid/{B}": {}}
    problems = check_edit(before, before | {"overrides": {"text": HIDES_A}}, SEEN)
    assert has_errors(problems) and [p.code for p in problems] == ["overrides-blacklist"] and A in problems[0].message
    assert [p.code for p in check_overrides(before, HIDES_A, SEEN)] == ["overrides-blacklist"]
    assert not has_errors(
        check_edit({f"wwid/{A}": {"disable": "1"}}, {f"wwid/{A}": {"disable": "1"}, "overrides": {"text": HIDES_A}}, SEEN)
    )


def test_a_lun_that_the_overrides_hide_is_refused() -> None:
    before: dict[str, dict[str, str]] = {"overrides": {"text": HIDES_A}}
    assert has_errors(check_edit(before, before | {f"wwid/{A}": {}}, SEEN))
    assert has_errors(check_edit(before | {f"wwid/{A}": {"disable": "1"}}, before | {f"wwid/{A}": {}}, SEEN))
    assert not has_errors(check_edit(before, before | {f"wwid/{B}": {}}, SEEN))


def test_an_already_hidden_lun_does_not_block_other_edits() -> None:
    before: dict[str, dict[str, str]] = {"overrides": {"text": HIDES_A}, f"wwid/{A}": {}}
    assert not has_errors(check_edit(before, before | {f"wwid/{B}": {}}, SEEN))
    assert not has_errors(check_edit(before, {"overrides": {"text": HIDES_A}}, SEEN))
    assert not has_errors(check_edit(before, before | {"overrides": {"text": f"# moved\n{HIDES_A}"}}, SEEN))
    worse = {"overrides": {"text": HIDES_A.replace("sdb", "sd[bc]")}}
    assert has_errors(check_edit(before, before | worse, SEEN))


BOOT = "360000000000000000e00000000010001"
USED = FakeHostFacts({}, maps={BOOT: [ReportedLun("n3", "LOCAL", "RAID", ("sda",), (), "boot")], A: SEEN.lun_reports(A)})


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (f'blacklist {{\n\twwid "{BOOT}"\n}}\n', f"this wwid rule blacklists the paths of {BOOT}"),
        ('blacklist {\n\twwid ".*"\n}\n', f"this wwid rule blacklists the paths of {BOOT}"),
        ('blacklist {\n\tdevnode "^sda$"\n}\n', "sda on n3"),
        ('blacklist {\n\tdevice {\n\t\tvendor "LOCAL"\n\t}\n}\n', "LOCAL RAID"),
        (f'blacklist {{\n\twwid ".*"\n}}\nblacklist_exceptions {{\n\twwid "^{BOOT}$"\n}}\n', ""),
    ],
)
def test_overrides_that_hide_an_unconfigured_map_are_refused(text: str, words: str) -> None:
    before: dict[str, dict[str, str]] = {f"wwid/{A}": {}}
    problems = check_edit(before, before | {"overrides": {"text": text}}, USED)
    assert has_errors(problems) is bool(words) and all(words in p.message for p in problems)
    hiding = before | {"overrides": {"text": text}}
    assert not has_errors(check_edit(hiding, hiding | {f"wwid/{B}": {}}, USED)), "the rule existed before the edit"
    assert not has_errors(check_edit(hiding, hiding | {"overrides": {"text": f"# moved\n{text}"}}, USED))


def test_a_removed_lun_may_be_hidden_by_an_existing_rule() -> None:
    before = {f"wwid/{A}": {}, "overrides": {"text": 'blacklist {\n\twwid ".*"\n}\n'}}
    assert not has_errors(check_edit(before, {"overrides": before["overrides"]}, USED))


def test_a_disabled_lun_that_has_a_map_is_not_hidden() -> None:
    before = {f"wwid/{A}": {"disable": "1"}}
    assert has_errors(check_edit(before, before | {"overrides": {"text": HIDES_A}}, USED))


@pytest.mark.parametrize(
    ("name", "alias", "hint"),
    [
        ("root", "", f"Add {A} with `--alias root`"),
        ("mpatha", "data", "Stop using the map, and change references to /dev/mapper/mpatha to /dev/mapper/data"),
        ("mpatha", "", f"/dev/mapper/mpatha to /dev/mapper/{A}"),
        (A, "data", f"Add {A} without an alias"),
        ("data", "data", ""),
        (A, "", ""),
        ("", "data", ""),
    ],
)
def test_a_new_lun_whose_map_has_another_name_is_reported(name: str, alias: str, hint: str) -> None:
    hosts = FakeHostFacts({A: [ReportedLun("n1", name=name)]})
    section = {"alias": alias} if alias else {}
    for before in ({}, {f"wwid/{A}": section | {"disable": "1"}}):
        problems = [p for p in check_edit(before, {f"wwid/{A}": section}, hosts) if p.code == "alias-changed"]
        assert len(problems) == bool(hint)
        assert all(p.severity is Severity.WARNING and "node n1" in p.message and hint in p.hint for p in problems)


def test_errors_in_the_text_suppress_other_findings() -> None:
    problems = check_overrides({f"wwid/{A}": {}}, HIDES_A + "}\n", SEEN)
    assert [p.code for p in problems] == ["overrides-syntax"]


@given(st.text(max_size=60))
def test_any_text_can_be_checked(text: str) -> None:
    for problem in check_overrides({"defaults": {"no-path-retry": "5"}, f"wwid/{A}": {}}, text, SEEN):
        assert problem.key == "overrides" and "\n" not in problem.message


def test_the_warning_of_a_rename_names_every_node_with_that_map() -> None:
    reports = [ReportedLun("n3", name="mpatha"), ReportedLun("n2", name="mpathb"), ReportedLun("n1", name="mpatha")]
    first, second = check_edit({}, {f"wwid/{A}": {"alias": "data"}}, FakeHostFacts({A: reports}))
    assert "'mpatha' on nodes n1, n3 will" in first.message
    assert "'mpathb' on node n2 will" in second.message


@pytest.mark.parametrize("section", ["overrides {\n%s\n}\n", "devices {\ndevice {\nvendor PURE\nproduct Flash\n%s\n}\n}\n"])
@pytest.mark.parametrize(
    ("default", "override", "severity"),
    [("queue", "12", "warning"), ("queue", "0", "warning"), ("12", "fail", "warning"), ("12", "5", "info"), ("fail", "0", "info")],
)
def test_an_override_that_ends_queueing_is_a_warning(section: str, default: str, override: str, severity: str) -> None:
    problems = check_overrides({"defaults": {"no-path-retry": default}}, section % f"no_path_retry {override}")
    assert [problem.severity.value for problem in problems if problem.code == "overrides-winner"] == [severity]
