"""Validation of edits: errors, warnings, and problems that existed before the edit."""

import pytest

from apply.config.checks.validate import canonical_document, check_edit, check_overrides, has_errors
from apply.config.host_facts import NoHostFacts, ReportedLun
from apply.options.option import Scope
from apply.options.tables import OPTION_TABLES
from store.codes.entry import Severity
from store.errors import UsageError
from store.section_config import MAX_WWIDS, format_document, parse, to_document

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "3600a098038314353763f505349676e35"
BASE = {
    "defaults": {"no-path-retry": "12"},
    f"wwid/{A}": {"alias": "a"},
    f"wwid/{B}": {"alias": "b"},
    "storage/san": {"type": "multipath"},
    "storage/data": {"type": "lvm", "vgname": "vg", "base": f"san:{A}"},
}


def edit(**sections):
    """Return the problems of an edit of `BASE` as (severity, code, key)."""
    after = dict(BASE)
    for key, options in sections.items():
        key = key.replace("A_", f"wwid/{A}").replace("B_", f"wwid/{B}").replace("storage_", "storage/")
        after.pop(key, None)
        if options is not None:
            after[key] = options
    return [(problem.severity.value, problem.code, problem.key) for problem in check_edit(BASE, after)]


def test_a_valid_edit_has_no_problems():
    assert edit(defaults={"no-path-retry": "5", "path-selector": "queue-length"}) == []
    assert check_edit({}, BASE) == []


@pytest.mark.parametrize(
    ("removed", "under"),
    [("storage/san", "storage san"), (f"wwid/{A}", f"LUN a ({A})")],
)
def test_removing_a_dependency_is_refused_and_lists_its_dependents(removed, under):
    after = {key: options for key, options in BASE.items() if key != removed}
    [problem] = [problem for problem in check_edit(BASE, after) if problem.severity is Severity.ERROR]
    assert problem.message == f"cannot remove {under}, because storage data depends on it"
    assert "pathmesh storage rm data" in problem.hint
    del after["storage/data"]
    assert not has_errors(check_edit(BASE, after))


def test_removing_a_lun_under_a_proxmox_storage_is_reported():
    class ProxmoxFacts(NoHostFacts):
        def proxmox_storages(self):
            return {B: {"vmdata"}}

    after = {key: options for key, options in BASE.items() if key != f"wwid/{B}"}
    assert "under-proxmox" not in {problem.code for problem in check_edit(BASE, after)}
    [found] = [problem for problem in check_edit(BASE, after, ProxmoxFacts()) if problem.code == "under-proxmox"]
    assert found.severity is Severity.WARNING and "storage vmdata is on it" in found.message
    assert check_edit(BASE, BASE, ProxmoxFacts()) == []


@pytest.mark.parametrize(("removed", "advice"), [({B}, "Take the LUN out of vmdata"), ({A, B}, "Remove the storage")])
def test_a_proxmox_storage_is_to_be_removed_only_with_its_last_lun(removed, advice):
    class ProxmoxFacts(NoHostFacts):
        def proxmox_storages(self):
            return {A: {"vmdata"}, B: {"vmdata"}}

    after = {key: options for key, options in BASE.items() if key.removeprefix("wwid/") not in removed}
    hints = [problem.hint for problem in check_edit(BASE, after, ProxmoxFacts()) if problem.code == "under-proxmox"]
    assert [hint.startswith(advice) for hint in hints] == [True] * len(removed)


@pytest.mark.parametrize("section", [None, {"alias": "a", "disable": "1"}])
def test_removing_or_disabling_a_lun_announces_the_removal_of_its_map(section):
    after = {key: options for key, options in BASE.items() if key != f"wwid/{A}"} | ({f"wwid/{A}": section} if section else {})
    found = [problem for problem in check_edit(BASE, after) if problem.code in ("alias-changed", "map-removed")]
    assert [(problem.code, problem.severity, problem.key) for problem in found] == [("map-removed", Severity.WARNING, f"wwid/{A}")]
    assert "map is removed from each node as soon as it is unused" in found[0].message and "/dev/mapper/a " in found[0].message
    assert "dm-uuid" not in found[0].hint


def test_a_lun_without_an_alias_loses_its_map_too_and_a_disabled_one_has_none():
    class Seeing(NoHostFacts):
        def lun_reports(self, wwid):
            return [ReportedLun("n1", name=wwid)]

    assert [problem.code for problem in check_edit({f"wwid/{A}": {}}, {}, Seeing())] == ["map-removed"]
    assert check_edit({f"wwid/{A}": {"disable": "1"}}, {}, Seeing()) == []


@pytest.mark.parametrize(
    ("sections", "code", "key"),
    [
        ({"defaults": {"nosuch": "1"}}, "unknown-option", "defaults"),
        ({"defaults": {"no_path_retry": "1"}}, "unknown-option", "defaults"),
        ({"defaults": {"user-friendly-names": "no"}}, "pinned-option", "defaults"),
        ({"defaults": {"rr-min-io": "1"}}, "refused-option", "defaults"),
        ({"defaults": {"polling-interval": "0"}}, "bad-value", "defaults"),
        ({"defaults": {"prio-args": "x"}}, "prio-args", "defaults"),
        ({"defaults": {"prio": "iet"}}, "prio-args", "defaults"),
        ({"defaults": {"max-polling-interval": "1"}}, "polling-interval", "defaults"),
        ({"defaults": {"fast-io-fail-tmo": "off", "dev-loss-tmo": "infinity"}}, "dev-loss-tmo", "defaults"),
        ({"A_": {"alias": "b"}}, "duplicate-alias", f"wwid/{A}"),
        ({"B_": {"alias": "a"}}, "duplicate-alias", f"wwid/{B}"),
        ({"A_": {"alias": B}}, "alias-is-wwid", f"wwid/{A}"),
        ({"A_": {"alias": "sda"}}, "bad-value", f"wwid/{A}"),
        ({"A_": {"path-checker": "tur"}}, "not-per-lun", f"wwid/{A}"),
        ({"wwid/sda": {}}, "bad-wwid", "wwid/sda"),
        ({f"wwid/{A[:-1]}D5": {}}, "bad-wwid", f"wwid/{A[:-1]}D5"),
        ({"storage_san": None}, "broken-base", "storage/data"),
        ({"A_": None}, "broken-base", "storage/data"),
        ({"A_": None, "storage_data": {**BASE["storage/data"], "disable": "1"}}, "broken-base", "storage/data"),
        ({"storage_new": {"type": "zfs"}}, "unknown-storage-type", "storage/new"),
        ({"storage_new": {"type": "lvm"}}, "missing-option", "storage/new"),
        ({"storage_new": {"type": "lvm", "vgname": "v", "base": "gone:x"}}, "broken-base", "storage/new"),
        ({"storage_9": {"type": "multipath"}}, "bad-storage-id", "storage/9"),
        ({"storage_san": {"type": "multipath", "alias": "x"}}, "unknown-option", "storage/san"),
        ({"overrides": {"text": "}"}}, "overrides-syntax", "overrides"),
        ({"overrides": {"text": "defaults {\n\tfind_multipaths on\n}\n"}}, "overrides-pinned", "overrides"),
        ({"member/x": {}}, "unknown-section", "member/x"),
        ({"defaults": {"prio-args": "x\n", "prio": "iet"}}, "not-writable", "defaults"),
    ],
)
def test_invalid_edits_are_refused(sections, code, key):
    assert ("error", code, key) in edit(**sections)


def test_a_lun_can_be_removed_together_with_its_dependents():
    for sections in (
        {"storage_data": None},
        {"storage_data": {"type": "lvm", "vgname": "vg"}},
        {"storage_data": None, "storage_san": None},
    ):
        assert "error" not in {severity for severity, *_ in edit(A_=None, **sections)}
    assert "error" not in {severity for severity, *_ in edit(B_=None)}, "nothing depends on the LUN"
    [reported] = [
        each for each in check_edit(BASE, {key: BASE[key] for key in BASE if key != f"wwid/{A}"}) if each.severity is Severity.ERROR
    ]
    assert f"a ({A})" in reported.message and "pathmesh storage rm data" in reported.hint
    without = {key: BASE[key] for key in BASE if key != f"wwid/{A}"}
    assert not has_errors(check_edit(without, without | {"defaults": {}})), "an already missing LUN does not block other edits"


@pytest.mark.parametrize(
    ("sections", "code", "key"),
    [
        ({"defaults": {"no-path-retry": "queue"}}, "queueing", "defaults"),
        ({"defaults": {}, "A_": {"alias": "a", "features": "1 queue_if_no_path"}}, "queueing", f"wwid/{A}"),
        ({"defaults": {"fast-io-fail-tmo": "30", "dev-loss-tmo": "30"}}, "fast-io-fail-tmo", "defaults"),
        ({"defaults": {"path-grouping-policy": "group_by_tpg", "prio": "rdac"}}, "group-by-tpg", "defaults"),
        ({"defaults": {"path-checker": "readsector0"}}, "deprecated", "defaults"),
        ({"defaults": {"marginal-pathgroups": "fpin"}}, "restart-required", "defaults"),
        ({"defaults": {"min-paths": "4", "expected-paths": "2"}}, "min-paths", "defaults"),
        ({"A_": {"alias": "a", "expected-paths": "1"}}, "min-paths", f"wwid/{A}"),
        ({"A_": {"alias": "c"}}, "alias-changed", f"wwid/{A}"),
        ({"A_": {}}, "alias-changed", f"wwid/{A}"),
        ({"A_": {"alias": "a", "disable": "1"}}, "unknown-wwid", "storage/data"),
        ({"storage_san": {"type": "multipath", "nodes": "n1"}}, "base-not-on-node", "storage/data"),
        ({"storage_san": {"type": "multipath", "disable": "1"}}, "broken-base", "storage/data"),
        ({"wwid/" + "x" * 123: {}}, "wwid-too-long", "wwid/" + "x" * 123),
        ({"overrides": {"text": "defaults {\n\tverbosity 9\n}\n"}}, "overrides-value", "overrides"),
    ],
)
def test_risky_edits_are_accepted_with_a_warning(sections, code, key):
    found = edit(**sections)
    assert ("warning", code, key) in found
    assert "error" not in {severity for severity, *_ in found}


@pytest.mark.parametrize(
    ("sections", "code"),
    [
        ({"A_": {"alias": "a1"}}, "alias-digit"),
        ({"A_": {"alias": "a", "max-sectors-kb": "512"}}, "max-sectors-kb"),
        ({"A_": {"alias": "a", "san-path-err-threshold": "5"}}, "deprecated"),
        ({"defaults": {"recheck-wwid": "no"}}, "recheck-wwid"),
    ],
)
def test_informational_findings(sections, code):
    assert ("info", code) in {(severity, found) for severity, found, _ in edit(**sections)}


def test_two_aliases_can_be_swapped_in_one_edit():
    assert {code for _, code, _ in edit(A_={"alias": "b"}, B_={"alias": "a"})} == {"alias-changed"}


def test_existing_errors_do_not_block_another_edit():
    before = BASE | {f"wwid/{B}": {"alias": "a", "future": "1"}, "storage/new": {"type": "zfs"}, "member/x": {}}
    assert check_edit(before, before | {"defaults": {"no-path-retry": "7"}}) == []
    assert check_edit(before, before | {f"wwid/{B}": before[f"wwid/{B}"] | {"comment": "x"}}) == []
    worse = check_edit(before, before | {f"wwid/{B}": before[f"wwid/{B}"] | {"verbosity": "2"}})
    assert [problem.code for problem in worse] == ["not-per-lun"] and has_errors(worse)


def test_an_existing_error_can_be_fixed():
    before = BASE | {f"wwid/{B}": {"alias": "a"}}
    assert not has_errors(check_edit(before, BASE))


def test_limits():
    many = {f"wwid/36{n:031x}": {} for n in range(MAX_WWIDS + 1)}
    assert [(p.code, p.severity) for p in check_edit({}, many)] == [("too-many-luns", Severity.ERROR)]
    more = many | {f"wwid/{A}": {}}
    assert check_edit(more, many) == [] and has_errors(check_edit(many, more))
    large = {f"wwid/36{n:031x}": {"comment": "x" * 65536} for n in range(65)}
    assert [p.code for p in check_edit({}, large)] == ["config-too-large"]


def test_canonical_names_and_values():
    document = {
        "defaults": {"fast_io_fail_tmo": "5", "detect-prio": "on", "comment": "", "nosuch_thing": "ON", "verbosity": "9"},
        f"wwid/{A}": {"disable": "0", "nodes": "b a"},
        f"wwid/{B}": {"disable": "yes"},
        "storage/san": {"type": "multipath", "shared": "yes"},
        "storage/new": {"type": "zfs", "some_thing": "ON"},
        "overrides": {"text": "a_b"},
    }
    assert canonical_document(document) == {
        "defaults": {"fast-io-fail-tmo": "5", "detect-prio": "yes", "nosuch-thing": "ON", "verbosity": "9"},
        f"wwid/{A}": {"nodes": "a,b"},
        f"wwid/{B}": {"disable": "1"},
        "storage/san": {"type": "multipath", "shared": "1"},
        "storage/new": {"type": "zfs", "some-thing": "ON"},
        "overrides": {"text": "a_b"},
    }


def test_one_option_in_both_spellings_is_refused():
    for options in ({"no-path-retry": "1", "no_path_retry": "2"}, {"no_path_retry": "1", "no-path-retry": "2"}):
        with pytest.raises(UsageError, match="specified twice"):
            canonical_document({"defaults": options})


def test_a_document_with_every_default_passes_and_survives_its_text():
    excluded = {"prio", "max-polling-interval"}
    document = {
        "defaults": {o.name: o.default for o in OPTION_TABLES[Scope.DEFAULTS].values() if o.default and o.name not in excluded},
        f"wwid/{A}": {"comment": "x: 1\n2", "nodes": "n1,n2"},
    }
    assert not has_errors(check_edit({}, document))
    assert to_document(parse(format_document(document))) == canonical_document(document)


def test_queueing_in_features_is_harmless_with_a_numeric_no_path_retry():
    assert edit(A_={"alias": "a", "features": "1 queue_if_no_path", "no-path-retry": "5"}) == []
    assert edit(defaults={"no-path-retry": "5"}, A_={"alias": "a", "features": "1 queue_if_no_path"}) == []


def test_no_warning_about_a_dev_loss_tmo_that_multipathd_raises_to_the_queueing_time():
    assert edit(defaults={"no-path-retry": "100", "dev-loss-tmo": "499"}) == []


@pytest.mark.parametrize(("fail", "loss", "warned"), [("5", "5", True), ("6", "5", True), ("4", "5", False), ("off", "5", False)])
def test_warning_when_fast_io_fail_is_not_below_dev_loss(fail, loss, warned):
    expected = ["fast-io-fail-tmo"] * warned
    assert [code for _, code, _ in edit(defaults={"fast-io-fail-tmo": fail, "dev-loss-tmo": loss})] == expected
    text = f"overrides {{\n\tfast_io_fail_tmo {fail}\n\tdev_loss_tmo {loss}\n}}\n"
    found = [problem for problem in check_overrides({}, text) if problem.code == "overrides-timeouts"]
    assert [problem.line for problem in found] == [2] * warned
    other = f'devices {{\n\tdevice {{\n\t\tvendor "X"\n\t\tproduct "Y"\n\t\tdev_loss_tmo {loss}\n\t}}\n}}\n'
    found = [p for p in check_overrides({"defaults": {"fast-io-fail-tmo": fail}}, other) if p.code == "overrides-timeouts"]
    assert [problem.line for problem in found] == [5] * warned
