"""Comparison of every rendered option with the output of the real parser, which spells numbers and booleans differently."""

import pytest

from apply.config.model import build_model
from apply.files.render import MAIN_DROP_IN, render_drop_ins
from apply.options.option import Option, Scope
from apply.options.tables import OPTION_TABLES
from apply.syntax.effective_value import same_value
from apply.syntax.reader import read_conf
from scripts.hostlab.checks.dropin import check_files, misprinted_keywords, why_not

TOOLS = (0, 9, 4)
NOT_BUILT_IN = "is not compiled in"
VALUES = """
yes no 0 1 5 10 150 600 60000 2147483647 4294967295 off on fail queue infinity max manual immediate followover always never unused once
file 0x1234 0xabc:aptpl random fpin /UNSET/ p NONE .* round-robin queue-length service-time historical-service-time failover multibus
group_by_serial group_by_prio group_by_node_name const sysfs alua ana emc rdac ontap hp_sw hds iet none tur directio readsector0
emc_clariion cciss_tur
"""
FEATURES = ["1 queue_if_no_path", "2 pg_init_retries 50", "3 queue_if_no_path queue_mode mq"]

pytestmark = pytest.mark.skipif(bool(why := why_not()), reason=why or "it can be run")


def samples(option: Option) -> list[str]:
    found = []
    for value in [*VALUES.split(), *FEATURES]:
        try:
            found.append(option.type.parse(value))
        except ValueError:
            continue
    return list(dict.fromkeys(found))


def options(scope: Scope) -> list[Option]:
    return [option for option in OPTION_TABLES[scope].values() if option.rendered and option.since <= TOOLS]


def rendered(sections: dict[str, dict[str, str]]) -> bytes:
    return render_drop_ins(build_model(sections, {}), digest="d", tools_version=TOOLS).files[MAIN_DROP_IN].content


def test_defaults() -> None:
    table = {option.name: samples(option) for option in options(Scope.DEFAULTS)}
    seen = set()
    for number in range(max(map(len, table.values()))):
        section = {name: values[number % len(values)] for name, values in table.items() if values}
        content = rendered({"defaults": section})
        verdict = check_files({"conf.d/90-pathmesh.conf": content})
        assert [line for line in verdict.warnings if NOT_BUILT_IN not in line] == []
        effective = read_conf(verdict.effective).merged("defaults")
        for key, value in read_conf(content.decode()).merged("defaults").items():
            if not (value == "fpin" and verdict.warnings) and key not in misprinted_keywords():
                assert same_value(key, value, effective.get(key)), (key, value, effective.get(key))
                seen.add(key)
    assert {option.keyword for option in options(Scope.DEFAULTS)} - {"prio_args", *misprinted_keywords()} <= seen


def test_luns() -> None:
    cases = [(option, value) for option in options(Scope.WWID) for value in samples(option)]
    luns = {f"wwid/3{n:032x}": {option.name: value} for n, (option, value) in enumerate(cases)}
    content = rendered(luns)
    verdict = check_files({"conf.d/90-pathmesh.conf": content})
    assert verdict.warnings == ()
    ours, effective = read_conf(content.decode()).luns(), read_conf(verdict.effective).luns()
    checked = 0
    for wwid, values in ours.items():
        for key, value in values.items():
            assert same_value(key, value, effective[wwid].get(key)), (key, value, effective[wwid].get(key))
            checked += key != "wwid"
    assert checked > 50
