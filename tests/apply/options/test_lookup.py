"""Option lookup: accepted values, their stored form, and the hints for refused options."""

from itertools import groupby
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.options.lookup import (
    InputControl,
    canonical_name,
    check_option,
    closest_option,
    conf_value,
    describe_options,
    find_option,
    input_field_for,
    spelling_for_version,
    storage_scope,
)
from apply.options.option import Option, OptionGroup, Scope
from apply.options.tables import OPTION_TABLES, OPTIONS_BY_KEYWORD, PINNED, REFUSED_OPTIONS, REFUSED_PER_LUN
from store.errors import UsageError

EVERY_OPTION = [(scope, name) for scope, table in OPTION_TABLES.items() for name in table]


@pytest.mark.parametrize(
    ("scope", "name", "value", "kept"),
    [
        ("defaults", "polling-interval", "5", "5"),
        ("defaults", "polling_interval", "007", "7"),
        ("defaults", "path-selector", "round-robin 0", "round-robin"),
        ("defaults", "path-selector", "historical-service-time", "historical-service-time"),
        ("defaults", "path-grouping-policy", "group_by_tpg", "group_by_tpg"),
        ("defaults", "detect-prio", "on", "yes"),
        ("defaults", "detect_prio", "0", "no"),
        ("defaults", "detect-prio", "False", "no"),
        ("defaults", "failback", "1", "1"),
        ("defaults", "failback", "followover", "followover"),
        ("defaults", "no-path-retry", "0", "fail"),
        ("defaults", "no-path-retry", "queue", "queue"),
        ("defaults", "fast-io-fail-tmo", "0", "0"),
        ("defaults", "fast-io-fail-tmo", "off", "off"),
        ("defaults", "dev-loss-tmo", "4294967295", "infinity"),
        ("defaults", "max-fds", "max", "max"),
        ("defaults", "ghost-delay", "0", "no"),
        ("defaults", "marginal-pathgroups", "yes", "on"),
        ("defaults", "learn-window", "0", "0"),
        ("defaults", "forget_after", "30", "30"),
        ("defaults", "enable-foreign", "^nvme$", "^nvme$"),
        ("wwid", "flush-on-last-del", "yes", "always"),
        ("wwid", "flush-on-last-del", "no", "unused"),
        ("wwid", "features", "  3  queue_if_no_path pg_init_retries 50 ", "3 queue_if_no_path pg_init_retries 50"),
        ("wwid", "features", "0", "0"),
        ("wwid", "features", "2 queue_mode bio", "2 queue_mode bio"),
        ("wwid", "reservation-key", "0X0012AB", "0x12ab"),
        ("wwid", "reservation-key", "ff:aptpl", "0xff:aptpl"),
        ("wwid", "reservation-key", "file", "file"),
        ("wwid", "expected-paths", "auto", "auto"),
        ("wwid", "nodes", "b; a\tb,c", "a,b,c"),
        ("wwid", "disable", "yes", "1"),
        ("wwid", "alias", "vm_pool-A.1", "vm_pool-A.1"),
        ("wwid", "comment", "two\nlines: ☃", "two\nlines: ☃"),
        ("wwid", "marginal-path-err-sample-time", "120", "120"),
        ("multipath", "wwids", "3600b 3600a", "3600a,3600b"),
        ("multipath", "content", "none", "none"),
        ("lvm", "vgname", "vg_0.a-b", "vg_0.a-b"),
        ("lvm", "base", "san:nvme.1af4:x", "san:nvme.1af4:x"),
        ("lvm", "content", "rootdir images", "images,rootdir"),
    ],
)
def test_accepted_values_and_their_stored_form(scope, name, value, kept):
    assert check_option(Scope(scope), name, value) == kept


@pytest.mark.parametrize(
    ("scope", "name", "value"),
    [
        ("defaults", "polling-interval", "0"),
        ("defaults", "polling-interval", "601"),
        ("defaults", "polling-interval", "5s"),
        ("defaults", "polling-interval", "-1"),
        ("defaults", "polling-interval", "+5"),
        ("defaults", "polling-interval", "٥"),
        ("defaults", "polling-interval", ""),
        ("defaults", "max-polling-interval", "3601"),
        ("defaults", "path-selector", "fastest"),
        ("defaults", "path-selector", "round-robin 1"),
        ("defaults", "path-selector", "round-robin 0 0"),
        ("defaults", "path-selector", ""),
        ("defaults", "path-checker", "turr"),
        ("defaults", "prio", "ALUA"),
        ("defaults", "detect-prio", "maybe"),
        ("defaults", "failback", "86401"),
        ("defaults", "failback", "0"),
        ("defaults", "uxsock-timeout", "3999"),
        ("defaults", "verbosity", "5"),
        ("defaults", "partition-delimiter", "/UNSET/"),
        ("defaults", "partition-delimiter", "123456789"),
        ("defaults", "partition-delimiter", "#"),
        ("defaults", "enable-foreign", "(nvme"),
        ("wwid", "features", "1"),
        ("wwid", "features", "2 queue_if_no_path"),
        ("wwid", "features", "1 no_such_word"),
        ("wwid", "features", "1 pg_init_retries"),
        ("wwid", "features", "2 pg_init_retries 51"),
        ("wwid", "features", "2 queue_mode disk"),
        ("wwid", "features", "2 queue_if_no_path queue_if_no_path"),
        ("wwid", "features", ""),
        ("wwid", "reservation-key", "zz"),
        ("wwid", "reservation-key", "0"),
        ("wwid", "reservation-key", "0x12345678901234567"),
        ("wwid", "prio-args", "größe"),
        ("wwid", "prio-args", "a\nb"),
        ("wwid", "prio-args", " a"),
        ("wwid", "prio-args", "x" * 256),
        ("wwid", "nodes", "a,-b"),
        ("wwid", "nodes", ","),
        ("wwid", "expected-paths", "65"),
        ("wwid", "min-paths", "auto"),
        ("wwid", "alias", "mpatha"),
        ("wwid", "marginal-path-err-sample-time", "119"),
        ("wwid", "comment", ""),
        ("wwid", "comment", "x" * 65537),
        ("wwid", "comment", "\ud800"),
        ("multipath", "shared", "0"),
        ("multipath", "content", "backup"),
        ("multipath", "wwids", "a b/c"),
        ("lvm", "vgname", ".."),
        ("lvm", "vgname", "vg 0"),
        ("lvm", "vgname", "-vg"),
        ("lvm", "base", "san"),
        ("lvm", "base", "san:"),
        ("lvm", "shared", "maybe"),
    ],
)
def test_bad_values_are_refused_in_one_line(scope, name, value):
    with pytest.raises(UsageError) as caught:
        check_option(Scope(scope), name, value)
    assert caught.value.code == "bad-value"
    assert f"`pathmesh explain {name}`" in caught.value.hint
    assert caught.value.message.startswith(f"{name} cannot be ")
    assert "\n" not in caught.value.message


@pytest.mark.parametrize(
    ("name", "value", "cause"),
    [
        ("alias", "my disk", "it contains a space"),
        ("alias", "gr\u00f6\u00dfe", "it contains '\u00f6'"),
        ("alias", "-a", "it begins with '-'"),
        ("alias", "sda", "the kernel uses such names for devices"),
        ("alias", "mpatha", "multipathd generates such names"),
        ("alias", "a" * 128, "it has 128 characters"),
        ("nodes", "n1,n_2", "'n_2' is not valid"),
        ("features", "2 queue_if_no_path", "it declares 2 words but has 1"),
        ("features", "1 nosuch", "'nosuch' is unknown"),
        ("prio-args", "#x", "it contains '#'"),
        ("comment", "x" * 65537, "it has 65537 bytes"),
        ("min-paths", "0", "it must be a whole number"),
    ],
)
def test_a_bad_value_comes_first_then_its_cause_then_the_rule(name, value, cause):
    with pytest.raises(UsageError) as caught:
        check_option(Scope.WWID, name, value)
    reported = caught.value.message
    quoted = value if len(value) <= 60 else value[:57]
    assert reported.startswith(f"{name} cannot be '{quoted}")
    assert reported.index(quoted) < reported.index(cause) <= reported.index("it must be ")


@pytest.mark.parametrize(
    ("scope", "name", "code", "words"),
    [
        ("defaults", "user-friendly-names", "pinned-option", "always 'no'"),
        ("wwid", "find_multipaths", "pinned-option", "it is 'strict', except on a node that keeps"),
        ("defaults", "rr_min_io", "refused-option", "no effect"),
        ("wwid", "uid-attribute", "refused-option", "same way"),
        ("wwid", "path-checker", "not-per-lun", "does not support path-checker for individual maps"),
        ("wwid", "polling_interval", "not-per-lun", "does not support polling-interval for individual maps"),
        ("wwid", "learn-window", "not-per-lun", "all LUNs"),
        ("wwid", "forget-after", "not-per-lun", "all LUNs"),
        ("defaults", "alias", "unknown-option", "unknown option 'alias'"),
        ("lvm", "rr-min-io", "unknown-option", "unknown option"),
    ],
)
def test_refused_options(scope, name, code, words):
    with pytest.raises(UsageError) as caught:
        find_option(Scope(scope), name)
    assert (caught.value.code, words in caught.value.message) == (code, True)


def test_a_refused_lun_option_names_the_section_that_accepts_it():
    for name in ("fast-io-fail-tmo", "dev-loss-tmo", "eh-deadline", "detect-prio", "recheck-wwid", "path-checker"):
        assert "overrides" in REFUSED_PER_LUN[name].hint
    assert "overrides" not in REFUSED_PER_LUN["checker-timeout"].hint


@pytest.mark.parametrize(
    ("name", "meant"), [("no_path_rety", "no-path-retry"), ("Alias", "alias"), ("xyzzy", None), ("path-selectr", "path-selector")]
)
def test_the_nearest_name(name, meant):
    assert closest_option(name, Scope.WWID) == meant
    with pytest.raises(UsageError) as caught:
        find_option(Scope.WWID, name)
    assert (f"Did you mean {meant}?" == caught.value.hint) == (meant is not None)


def test_an_unknown_option_of_a_long_table_names_the_page_that_lists_them():
    with pytest.raises(UsageError) as caught:
        find_option(Scope.DEFAULTS, "xyzzy")
    assert caught.value.hint == "See docs/reference/options.md for the available options"
    assert (Path(__file__).parents[3] / "docs/reference/options.md").is_file()


def test_every_rendered_option_of_a_lun_but_its_alias_is_one_of_defaults_too():
    rendered = {name for name, option in OPTION_TABLES[Scope.WWID].items() if option.rendered}
    assert rendered - OPTION_TABLES[Scope.DEFAULTS].keys() == {"alias"}


def test_nothing_is_both_offered_and_refused():
    for scope in (Scope.DEFAULTS, Scope.WWID):
        assert not REFUSED_OPTIONS.keys() & OPTION_TABLES[scope].keys()
    assert not REFUSED_PER_LUN.keys() & OPTION_TABLES[Scope.WWID].keys()
    assert PINNED.keys() <= REFUSED_OPTIONS.keys()


def test_defaults_in_the_tables_are_values_that_the_options_take():
    for scope, name in EVERY_OPTION:
        option = OPTION_TABLES[scope][name]
        if option.default:
            assert option.type.parse(option.default) == option.default, name


def test_names_are_kebab_case_and_keywords_are_not():
    for scope, name in EVERY_OPTION:
        assert canonical_name(name) == name == OPTION_TABLES[scope][name].name
        assert OPTION_TABLES[scope][name].keyword == name.replace("-", "_")


def test_the_tools_version_determines_the_rendering():
    table = OPTION_TABLES[Scope.DEFAULTS]
    assert conf_value(table["path-selector"], "queue-length") == "queue-length 0"
    flush = table["flush-on-last-del"]
    assert [spelling_for_version(flush, word, (0, 9, 8)) for word in ("always", "unused", "never")] == ["yes", "no", "no"]
    assert spelling_for_version(flush, "never", (0, 9, 9)) == spelling_for_version(flush, "never", None) == "never"
    assert spelling_for_version(table["auto-resize"], "never", (0, 9, 6)) is None
    assert spelling_for_version(table["auto-resize"], "never", (0, 9, 7)) == "never"
    assert spelling_for_version(table["path-grouping-policy"], "group_by_tpg", (0, 9, 5)) is None
    assert spelling_for_version(table["path-grouping-policy"], "failover", (0, 9, 5)) == "failover"


def test_descriptions_cover_all_options_and_refusals():
    rows = {(row.scope, row.name): row for row in describe_options()}
    assert {(scope.value, name) for scope, name in EVERY_OPTION} <= rows.keys()
    assert rows["wwid", "path-checker"].refused and rows["defaults", "rr-min-io"].refused
    assert rows["defaults", "auto-resize"].since == "0.9.7"
    assert "group_by_tpg since 0.9.6" in rows["defaults", "path-grouping-policy"].note
    assert rows["lvm", "vgname"].required and not rows["lvm", "base"].required
    assert all(row.type or row.refused for row in rows.values())


def test_every_option_has_a_short_description():
    for scope, name in EVERY_OPTION:
        note = OPTION_TABLES[scope][name].note
        assert 8 <= len(note) <= 180, (scope, name)
        assert not note.endswith(".") and "\n" not in note, (scope, name)


def test_options_of_one_group_are_adjacent():
    for scope, table in OPTION_TABLES.items():
        groups = [group for group, _ in groupby(option.group for option in table.values())]
        assert groups == [group for group in OptionGroup if group in groups], scope
        assert (groups == [OptionGroup.STORAGE]) == (scope not in (Scope.DEFAULTS, Scope.WWID))
    groups = {name: option.group for name, option in OPTION_TABLES[Scope.DEFAULTS].items()}
    assert len(set(groups.values())) == 7
    assert all(option.group is groups.get(name, OptionGroup.EXPECTATIONS) for name, option in OPTION_TABLES[Scope.WWID].items())
    assert [row.name for row in describe_options() if row.scope == "defaults" and row.group] == list(OPTION_TABLES[Scope.DEFAULTS])


def test_storage_types():
    assert storage_scope("lvm") is Scope.LVM and storage_scope("multipath") is Scope.MULTIPATH
    assert storage_scope("wwid") is storage_scope("zfs") is None


likely = st.one_of(
    st.text(max_size=12),
    st.integers(-5, 5000000000).map(str),
    st.sampled_from(["yes", "no", "off", "queue", "file", "auto", "max", "0", "1 queue_if_no_path", "a,b", "san:x", "1"]),
    st.sampled_from([o.default for table in OPTION_TABLES.values() for o in table.values() if o.default]),
)


@given(st.sampled_from(EVERY_OPTION), likely)
def test_a_stored_value_is_stable_and_valid_in_both_formats(where, value):
    scope, name = where
    try:
        kept = check_option(scope, name, value)
    except UsageError:
        return
    assert check_option(scope, name, kept) == kept
    if name != "comment":
        assert kept.isascii() and kept.isprintable() and kept == kept.strip() and kept


ALL = [pytest.param(option, id=f"{scope.value}.{name}") for scope, table in OPTION_TABLES.items() for name, option in table.items()]


@pytest.mark.parametrize("option", ALL)
def test_values_offered_by_a_form_are_accepted_unchanged(option: Option) -> None:
    form = input_field_for(option.type)
    assert all(option.type.parse(word) == word for word in form.words)
    if form.control is InputControl.NUMBER:
        assert form.low is not None and form.high is not None
        assert option.type.parse(str(form.high)) in (str(form.high), *form.words)
        assert option.type.parse(str(form.low)) in (str(form.low), *form.words)
        with pytest.raises(ValueError):
            option.type.parse(str(form.high + 1))
    if form.control is InputControl.CHOICE:
        assert form.words
        with pytest.raises(ValueError):
            option.type.parse("no such word")
    if form.longest:
        with pytest.raises(ValueError):
            option.type.parse("x" * (form.longest + 1))


@pytest.mark.parametrize("option", ALL)
def test_the_form_can_show_the_default(option: Option) -> None:
    form = input_field_for(option.type)
    if option.default and form.control is InputControl.CHOICE:
        assert option.default in form.words
    if option.default and form.control is InputControl.NUMBER:
        assert option.default in form.words or (form.low is not None and form.low <= int(option.default) <= (form.high or 0))


def test_each_control_is_used() -> None:
    used = {input_field_for(option.type).control for table in OPTION_TABLES.values() for option in table.values()}
    assert used == set(InputControl)


def test_only_0_8_8_gets_another_spelling_of_marginal_pathgroups() -> None:
    option = OPTIONS_BY_KEYWORD["marginal_pathgroups"]
    assert [spelling_for_version(option, word, (0, 8, 8)) for word in ("on", "off", "fpin")] == ["yes", "no", None]
    for version in ((0, 8, 4), (0, 8, 7), (0, 8, 9), (0, 11, 1), None):
        assert [spelling_for_version(option, word, version) for word in ("on", "off")] == ["on", "off"]


@pytest.mark.parametrize(
    ("name", "value", "hint"),
    [("dev-loss-tmo", "2m", "which is 120"), ("no-path-retry", "2m", "Correct the value"), ("fast-io-fail-tmo", "1h", "Correct the value")],
)
def test_the_hint_converts_a_duration_only_to_valid_seconds(name: str, value: str, hint: str) -> None:
    with pytest.raises(UsageError) as caught:
        check_option(Scope.DEFAULTS, name, value)
    assert hint in caught.value.hint
