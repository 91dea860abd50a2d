"""Rendered files in the real multipath-tools parser, which must accept them and read the intended values."""

from collections.abc import Mapping

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from apply.config.model import Model, build_model
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN, render_drop_ins
from apply.options.option import Option, Scope
from apply.options.tables import OPTION_TABLES
from apply.options.values import Choice, Features, Integer, Printable, ReservationKey, Selector, ValueType, YesNo
from apply.options.wwid import AliasType
from apply.syntax.effective_value import array_settings, effective_lun_settings, same_value
from apply.syntax.lexer import quote
from apply.syntax.reader import read_conf
from scripts.hostlab.checks import dropin
from scripts.hostlab.checks.rendered_files import UNSUPPORTED_VALUES

pytestmark = pytest.mark.usefixtures("real_parser")

OFFERED = {
    scope: {name: option for name, option in OPTION_TABLES[scope].items() if option.rendered} for scope in (Scope.DEFAULTS, Scope.WWID)
}
WITH_ARGUMENTS = ("weightedpath", "path_latency", "datacore", "iet")
NEEDS: Mapping[str, Mapping[str, str]] = {
    "prio-args": {"prio": "weightedpath"},
    **{
        name: {
            "marginal-path-double-failed-time": "60",
            "marginal-path-err-sample-time": "120",
            "marginal-path-err-rate-threshold": "10",
            "marginal-path-err-recheck-gap-time": "300",
        }
        for name in OPTION_TABLES[Scope.WWID]
        if name.startswith("marginal-path-")
    },
}
"""The companion options that an option needs in order to be accepted."""


def wwid(number: int) -> str:
    return f"36001405{number:025x}"


def edge_values(kind: ValueType) -> list[str]:
    """Return the values of a type that are most likely to be misread: its keywords, its bounds, and values that need quoting."""
    match kind:
        case Integer():
            return [str(kind.low), str(kind.high), *kind.words]
        case Choice() | Selector():
            return [word for word in kind.words if word not in UNSUPPORTED_VALUES]
        case YesNo():
            return ["yes", "no"]
        case Features():
            pairs = [f"2 {word} {end}" for word, ends in kind.ranges.items() for end in ends]
            return ["0", *(f"1 {flag}" for flag in kind.flags), *pairs, *(f"2 queue_mode {mode}" for mode in kind.modes)]
        case ReservationKey():
            return ["file", "0x1", "0xffffffffffffffff", "0xab:aptpl"]
        case Printable():
            return ["a"] if kind.regex else ["p", 'say"so', "a b"[: kind.max_length], "x" * kind.max_length]
        case AliasType():
            return ["a", "vm_pool-A.1:b@c+d=e", "x" * 127]
    raise AssertionError(f"no values of a {type(kind).__name__} are known here")


def values(kind: ValueType) -> st.SearchStrategy[str]:
    """Return a strategy for any value that the type accepts."""
    if isinstance(kind, Integer):
        numbers = st.integers(kind.low, kind.high).map(str)
        return numbers | st.sampled_from(kind.words) if kind.words else numbers
    if isinstance(kind, ReservationKey):
        return st.integers(1, 2**64 - 1).map(lambda key: f"0x{key:x}")
    if isinstance(kind, Printable) and not kind.regex:
        printable = st.characters(min_codepoint=32, max_codepoint=126, exclude_characters=kind.forbidden)
        return st.text(printable, min_size=1, max_size=kind.max_length).filter(lambda text: _is_accepted(kind, text))
    return st.sampled_from(edge_values(kind))


def _is_accepted(kind: ValueType, text: str) -> bool:
    try:
        return kind.parse(text) == text
    except ValueError:
        return False


def assert_parser_accepts(model: Model) -> None:
    """Assert that the parser has no warnings and that every rendered setting is in effect."""
    rendered = render_drop_ins(model, digest="d", tools_version=dropin.version())
    verdict = dropin.check_files({f"conf.d/{name}": file.content for name, file in rendered.files.items()})
    assert verdict.warnings == ()
    wanted, found = read_conf(rendered.files[MAIN_DROP_IN].content.decode()), read_conf(verdict.effective)
    effective = found.merged("defaults")
    wrong = {
        key: (value, effective.get(key))
        for key, value in wanted.merged("defaults").items()
        if not same_value(key, value, effective.get(key)) and key not in dropin.misprinted_keywords()
    }
    over = found.merged("overrides")
    wrong |= {key: (value, over.get(key)) for key, value in wanted.merged("overrides").items() if not same_value(key, value, over.get(key))}
    blocks = found.luns()
    for lun, options in wanted.luns().items():
        for key, value in options.items():
            if not same_value(key, value, blocks.get(lun, {}).get(key)):
                wrong[f"{lun} {key}"] = (value, blocks.get(lun, {}).get(key))
    assert not wrong, wrong


def test_every_option_of_a_lun_with_every_edge_of_its_values() -> None:
    document = {}
    for name, option in OFFERED[Scope.WWID].items():
        for value in edge_values(option.type):
            needed = {"prio-args": "a"} if value in WITH_ARGUMENTS else NEEDS.get(name, {})
            document[f"wwid/{wwid(len(document))}"] = {**needed, name: value}
    model = build_model(document, {})
    assert model.problems == () or all(problem.severity.value != "error" for problem in model.problems), model.problems
    for key, options in document.items():
        kept = model.luns[key.removeprefix("wwid/")]
        assert len(kept.options) + (kept.alias is not None) == len(options), (options, kept)
    assert_parser_accepts(model)


@pytest.mark.parametrize("level", [1, 2])
@pytest.mark.parametrize("column", range(max(len(edge_values(option.type)) for option in OFFERED[Scope.DEFAULTS].values())))
def test_every_option_of_defaults_with_every_edge_of_its_values(column: int, level: int) -> None:
    """Parse the first value of all options together, then the second, and so on, until every value of every option is covered."""
    options = {name: edge_values(option.type)[column % len(edge_values(option.type))] for name, option in OFFERED[Scope.DEFAULTS].items()}
    assert_parser_accepts(build_model({"defaults": options, f"wwid/{wwid(1)}": {}}, {}, level))


@pytest.mark.parametrize(("own", "expected"), [("", "yes"), ("recheck_wwid no", "no"), ("recheck_wwid 0", "no"), ("recheck_wwid x", "yes")])
def test_the_recheck_wwid_default_yields_to_a_file_of_the_host(own: str, expected: str) -> None:
    text = f"defaults {{\n\t{own}\n}}\n"
    rendered = render_drop_ins(build_model({f"wwid/{wwid(1)}": {}}, {}, 4), digest="d", tools_version=dropin.version(), host_files=[text])
    verdict = dropin.check_files({"conf.d/10-own.conf": text.encode(), f"conf.d/{MAIN_DROP_IN}": rendered.files[MAIN_DROP_IN].content})
    assert not [warning for warning in verdict.warnings if MAIN_DROP_IN in warning]
    assert read_conf(verdict.effective).merged("defaults")["recheck_wwid"] == expected


def sections(options: Mapping[str, Option]) -> st.SearchStrategy[dict[str, str]]:
    drawn = {name: values(option.type) for name, option in options.items() if name != "alias"}
    return st.fixed_dictionaries({}, optional=drawn)


@settings(max_examples=25, suppress_health_check=[HealthCheck.too_slow, HealthCheck.data_too_large])
@given(sections(OFFERED[Scope.DEFAULTS]), st.lists(sections(OFFERED[Scope.WWID]), max_size=6), st.sampled_from([1, 2, 4]))
def test_any_configuration(defaults: dict[str, str], luns: list[dict[str, str]], level: int) -> None:
    document = {f"wwid/{wwid(number)}": {"alias": f"lun{number}", **options} for number, options in enumerate(luns)}
    assert_parser_accepts(build_model({**document, "defaults": {**defaults, "verbosity": "1"}}, {}, level))


@pytest.mark.parametrize(("level", "retries", "loss"), [(1, "queue", "infinity"), (2, "5", "60")])
def test_defaults_for_all_luns_take_precedence_over_the_hardware_table(level: int, retries: str, loss: str) -> None:
    """An unconfigured disk, which may be the boot disk, keeps the settings of its array from the hardware table."""
    document = {"defaults": {"no-path-retry": "5", "dev-loss-tmo": "60"}, f"wwid/{wwid(1)}": {"alias": "pool-a"}}
    rendered = render_drop_ins(build_model(document, {}, level), digest="d", tools_version=dropin.version())
    effective = read_conf(dropin.check_files({f"conf.d/{name}": file.content for name, file in rendered.files.items()}).effective)
    array = array_settings(effective, "NETAPP", "LUN C-Mode")
    ours, other = (effective_lun_settings(effective, array, effective.luns().get(each, {})) for each in (wwid(1), wwid(2)))
    assert (ours["no_path_retry"], ours["dev_loss_tmo"]) == (retries, loss)
    assert (other["no_path_retry"], other["dev_loss_tmo"]) == ("queue", loss)
    unknown = effective_lun_settings(effective, array_settings(effective, "QEMU", "QEMU HARDDISK"), {})
    assert unknown.get("no_path_retry") == (None if level == 2 else "5")


@settings(max_examples=20)
@given(st.text(st.characters(min_codepoint=32, max_codepoint=126), min_size=1, max_size=60))
def test_a_quoted_value_is_read_as_it_was_meant(value: str) -> None:
    """Test the quoting alone, with a keyword that accepts any text."""
    text = f'devices {{\n\tdevice {{\n\t\tvendor {quote("V" + value)}\n\t\tproduct "P"\n\t}}\n}}\n'
    verdict = dropin.check_files({f"conf.d/{OVERRIDES_DROP_IN}": text.encode()})
    vendors = [block.values()["vendor"] for section in read_conf(verdict.effective).sections("devices") for block in section.sections()]
    regex = [line for line in verdict.warnings if "regular expression" in line or "parsing failed" in line]
    assert "V" + value in vendors or regex, (value, verdict.warnings)


def test_the_parser_would_object() -> None:
    """Negative control: a check that never warns would prove nothing."""
    verdict = dropin.check_files({f"conf.d/{MAIN_DROP_IN}": b'defaults {\n\tpolling_interval "often"\n}\n'}, shown="here")
    assert verdict.warnings == (f'here/conf.d/{MAIN_DROP_IN} line 2, invalid value for polling_interval: "often"',)
