"""Detection of LUNs that lose paths to a blacklist rule, cross-checked against the simulated multipathd."""

from collections.abc import Collection, Mapping, Sequence

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.config.checks.blacklist import PathFilter, blacklisted_lun_problem, blacklisted_luns, unverifiable_rules
from apply.config.host_facts import NoHostFacts, ReportedLun
from apply.options.posix_regex import try_compile_regex
from apply.simulated.conf.model import merge_config_files
from apply.simulated.conf.parser import parse_conf_file as parse_as_daemon
from apply.simulated.lun_file import LunSpec, PathCondition, PathSpec
from apply.syntax.reader import read_conf
from store.codes.entry import Severity

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "3600a098038314353763f505349676e35"
SEEN = {
    A: [
        ReportedLun("n1", "PURE", "FlashArray", ("sdb", "sdc"), ("scsi:fcp",)),
        ReportedLun("n2", "PURE", "FlashArray", ("sdx",), ("scsi:fcp",)),
    ],
    B: [ReportedLun("n1", "NETAPP", "LUN C-Mode", ("sdaa",), ("scsi:iscsi",))],
}


class FakeHostFacts(NoHostFacts):
    """Host facts with fixed LUN reports."""

    def __init__(self, seen: Mapping[str, Sequence[ReportedLun]]) -> None:
        self._seen = seen

    def oldest_tools(self) -> None:
        return None

    def lun_reports(self, wwid: str) -> Sequence[ReportedLun]:
        return self._seen.get(wwid, ())

    def maps_except(self, wwids: Collection[str]) -> Mapping[str, Sequence[ReportedLun]]:
        return {}


def blacklisted(text: str, wwids: Sequence[str] = (A, B), seen: Mapping[str, Sequence[ReportedLun]] = SEEN) -> dict[str, str]:
    """Return the matched attribute of each blacklisted LUN, by WWID."""
    statements = read_conf(text).children
    return {wwid: what for loss in blacklisted_luns(statements, wwids, FakeHostFacts(seen)).values() for wwid, what in loss.luns.items()}


def blacklist(*rules: str) -> str:
    return "blacklist {\n" + "\n".join(rules) + "\n}\n"


def exceptions(*rules: str) -> str:
    return "blacklist_exceptions {\n" + "\n".join(rules) + "\n}\n"


@pytest.mark.parametrize(
    ("text", "taken"),
    [
        (blacklist('devnode "^sd[bc]$"'), {A: "sdb on n1"}),
        (blacklist('devnode "sdx"'), {A: "sdx on n2"}),
        ('devices {\ndevice {\nvendor "PURE"\nproduct "x"\nproduct_blacklist "Flash"\n}\n}\n', {A: "PURE FlashArray"}),
        (blacklist('devnode "!^sda"'), {A: "sdb on n1"}),
        (blacklist('devnode ".*"'), {A: "sdb on n1", B: "sdaa on n1"}),
        (blacklist('devnode ".*"') + exceptions('devnode "^sd"'), {}),
        (blacklist('devnode ".*"') + exceptions(f'wwid "{A}"'), {A: "sdb on n1", B: "sdaa on n1"}),
        (blacklist('protocol "scsi:fcp"'), {A: "scsi:fcp on n1"}),
        (blacklist('protocol "scsi"') + exceptions('protocol "iscsi"'), {A: "scsi:fcp on n1"}),
        (blacklist("device {", 'vendor "NETAPP"', "}"), {B: "NETAPP LUN C-Mode"}),
        (blacklist("device {", 'vendor "NETAPP"', 'product "^LUN$"', "}"), {}),
        (blacklist("device {", 'product "!Flash"', "}"), {B: "NETAPP LUN C-Mode"}),
        (blacklist("device {", 'vendor ".*"', "}") + exceptions("device {", "vendor PURE", "product Flash", "}"), {B: "NETAPP LUN C-Mode"}),
        (blacklist("device {", "}"), {}),
        (blacklist('property "ID_SERIAL"'), {A: "ID_SERIAL", B: "ID_SERIAL"}),
        (blacklist('property "ID_SERIAL"') + exceptions('property "SERIAL"'), {}),
        (blacklist('wwid ".*"'), {}),
        (blacklist('devnode "("'), {}),
        (exceptions('devnode "x"'), {}),
        ("", {}),
    ],
)
def test_luns_matched_by_a_rule(text: str, taken: dict[str, str]) -> None:
    assert blacklisted(text) == taken


def test_only_catch_all_rules_match_a_lun_that_no_node_sees() -> None:
    for rule in ('devnode "^sd"', 'protocol "scsi"', 'device {\nvendor ".*"\n}', 'property "DEVNAME"'):
        assert blacklisted(blacklist(rule), seen={}) == {A: "", B: ""}, rule
    for rule in ('devnode "^sda$"', 'protocol "fcp"', 'device {\nvendor "PURE"\n}', 'property "ID_USB"'):
        assert blacklisted(blacklist(rule), seen={}) == {}, rule


def test_the_problem_is_at_the_rule_and_names_some_luns() -> None:
    statements = read_conf("#\n" + blacklist("\tdevnode sd")).children
    many = [f"36{n:031x}" for n in range(9)]
    (loss,) = blacklisted_luns(statements, [A, *many], FakeHostFacts(SEEN)).values()
    problem = blacklisted_lun_problem(loss)
    assert (problem.code, problem.severity, problem.line, problem.column) == ("overrides-blacklist", Severity.ERROR, 3, 2)
    assert f"{many[0]}, {many[1]}, {many[2]} and 7 more LUNs" in problem.message and "blacklist_exceptions" in problem.hint


def test_rules_about_properties_cannot_be_checked() -> None:
    statements = read_conf(blacklist('property "ID_X"', 'devnode "x"')).children
    assert [(p.code, p.severity, p.line) for p in unverifiable_rules(statements)] == [("overrides-unchecked", Severity.INFO, 2)]


words = st.sampled_from([".*", "^sd[ab]$", "!^sda", "sdb", "fcp", "!fcp", "scsi:", "PURE", "^P", "LUN", "!LUN", "(", "\\!x"])
rules = st.one_of(
    st.tuples(st.sampled_from(["devnode", "protocol"]), words).map(lambda r: f'{r[0]} "{r[1]}"'),
    st.tuples(words, words).map(lambda r: f'device {{\nvendor "{r[0]}"\nproduct "{r[1]}"\n}}'),
    words.map(lambda w: f'device {{\nproduct "{w}"\n}}'),
)


@given(st.lists(rules, max_size=3), st.lists(rules, max_size=2), st.sampled_from(["sda", "sdb", "sdab"]), st.sampled_from(["PURE", "LUN"]))
def test_the_simulated_daemon_hides_the_same_paths(black: list[str], white: list[str], dev: str, vendor: str) -> None:
    text = blacklist(*black) + exceptions(*white)
    path = PathSpec(dev, "8:0", (0, 0, 0, 0), "", "0x1", "", "0x2", "", "0x0", "scsi:fcp", PathCondition.READY, 1, False)
    lun = LunSpec(A, vendor, "LUN 1", "1", "", 512, "0", False, ())
    config = merge_config_files([parse_as_daemon(text.encode(), "x.conf")])
    seen = {A: [ReportedLun("n1", vendor, "LUN 1", (dev,), (path.protocol,))]}
    assert (A in blacklisted(text, [A], seen)) == config.is_blacklisted(lun, path)


@pytest.mark.parametrize(("rule", "needs_exception"), [('devnode "^hd"', False), ('wwid ".*"', True)])
def test_the_exceptions_of_the_luns_are_compiled_only_if_a_rule_matches_a_wwid(
    monkeypatch: pytest.MonkeyPatch, rule: str, needs_exception: bool
) -> None:
    compiled = []
    monkeypatch.setattr("apply.config.checks.blacklist.try_compile_regex", lambda text: compiled.append(text) or try_compile_regex(text))
    conf = read_conf(f'blacklist {{\n{rule}\n}}\nblacklist_exceptions {{\nwwid "^{A}$"\n}}\n')
    assert not list(PathFilter(conf.children).all_matches(SEEN[A][0], A, ()))
    assert (f"^{A}$" in compiled) is needs_exception
