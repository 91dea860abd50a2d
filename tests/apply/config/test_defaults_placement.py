"""Placement of `defaults` options in the rendered file, so that they apply to the configured LUNs and to no other map."""

from collections.abc import Mapping

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.config.model import build_model
from apply.files.header import strip_header
from apply.files.main_file import MainFile
from apply.files.render import MAIN_DROP_IN, render_drop_ins
from apply.options.multipath import Precedence, precedence_of
from apply.options.option import Scope
from apply.options.tables import OPTION_TABLES, PINNED

A = "3600a098038314353763f505349676e35"
B = "3624a9370e92ace0b12e941bf000cb4d5"
DEFAULTS = {
    "no-path-retry": "5",
    "failback": "10",
    "prio": "alua",
    "features": "0",
    "reservation-key": "0xab",
    "polling-interval": "7",
    "dev-loss-tmo": "60",
    "fast-io-fail-tmo": "8",
}
DOCUMENT = {"defaults": DEFAULTS, f"wwid/{A}": {"alias": "pool-a", "no-path-retry": "12"}, f"wwid/{B}": {}}
ALLOWED = f"""\
blacklist_exceptions {{
	wwid "^{A}$"
	wwid "^{B}$"
}}
"""
LEVEL_1 = f"""\
defaults {{
	dev_loss_tmo "60"
	failback "10"
	fast_io_fail_tmo "8"
	features "0"
	find_multipaths "strict"
	no_path_retry "5"
	polling_interval "7"
	prio "alua"
	reservation_key "0xab"
	user_friendly_names "no"
}}
{ALLOWED}multipaths {{
	multipath {{
		alias "pool-a"
		no_path_retry "12"
		wwid "{A}"
	}}
	multipath {{
		wwid "{B}"
	}}
}}
"""
LEVEL_2 = f"""\
defaults {{
	features "0"
	find_multipaths "strict"
	polling_interval "7"
	prio "alua"
	reservation_key "0xab"
	user_friendly_names "no"
}}
overrides {{
	dev_loss_tmo "60"
	fast_io_fail_tmo "8"
}}
{ALLOWED}multipaths {{
	multipath {{
		alias "pool-a"
		failback "10"
		no_path_retry "12"
		wwid "{A}"
	}}
	multipath {{
		failback "10"
		no_path_retry "5"
		wwid "{B}"
	}}
}}
"""


def main(document: Mapping[str, Mapping[str, str]], level: int) -> MainFile:
    return render_drop_ins(build_model(document, {}, level), digest="d", tools_version=None).main


@pytest.mark.parametrize(("level", "text"), [(1, LEVEL_1), (2, LEVEL_2), (3, LEVEL_2)])
def test_the_file_at_each_level(level: int, text: str) -> None:
    files = render_drop_ins(build_model(DOCUMENT, {}, level), digest="d", tools_version=None).files
    assert strip_header(files[MAIN_DROP_IN].content).decode() == text


RENDERED = [option for option in OPTION_TABLES[Scope.DEFAULTS].values() if option.rendered]


@given(st.dictionaries(st.sampled_from([option.name for option in RENDERED]), st.just("")), st.booleans())
def test_each_option_is_written_only_where_it_takes_effect(names: Mapping[str, str], own: bool) -> None:
    defaults = {name: _some_value(name) for name in names}
    document = {"defaults": defaults, f"wwid/{A}": {"no-path-retry": "77"} if own else {}}
    first, second = main(document, 1), main(document, 2)
    asked = {key: value for key, value in first.defaults.items() if key.replace("_", "-") not in PINNED}
    assert first.overrides == {} and first.luns[A] == ({"no_path_retry": "77"} if own else {}) | {"wwid": A}, "as it was released"
    for keyword, value in asked.items():
        places = {
            Precedence.LUNS: second.luns[A].get(keyword) if keyword != "no_path_retry" or not own else value,
            Precedence.PORTS: second.overrides.get(keyword),
        }
        assert places.get(precedence_of(keyword), second.defaults.get(keyword)) == value
        assert sum(keyword in place for place in (second.defaults, second.overrides, second.luns[A])) == 1
    assert not own or second.luns[A]["no_path_retry"] == "77", "a LUN's own value goes first"


def _some_value(name: str) -> str:
    kind = OPTION_TABLES[Scope.DEFAULTS][name].type
    for text in ("yes", "4", "4000", "120", "0x1", "once", "never", "multibus", "service-time", "const", "tur", "off", "0", "1024", "a"):
        try:
            return kind.parse(text)
        except ValueError:
            continue
    raise AssertionError(f"no value for {name}")


@pytest.mark.parametrize(
    "text",
    [
        "overrides {\n\tno_path_retry 30\n\tdev_loss_tmo 90\n}\n",
        'devices {\n\tdevice {\n\t\tvendor "NETAPP"\n\t\tproduct "LUN"\n\t\tno_path_retry 30\n\t\tdev_loss_tmo 90\n\t}\n}\n',
    ],
)
def test_options_set_in_the_overrides_are_not_written(text: str) -> None:
    found = main({**DOCUMENT, "overrides": {"text": text}}, 2)
    assert found.defaults["no_path_retry"] == "5" and found.defaults["dev_loss_tmo"] == "60"
    assert found.overrides == {"fast_io_fail_tmo": "8"}
    assert found.luns[B] == {"failback": "10", "wwid": B} and found.luns[A]["no_path_retry"] == "12"


def test_a_default_in_the_overrides_replaces_the_configured_default() -> None:
    found = main({**DOCUMENT, "overrides": {"text": "defaults {\n\tno_path_retry 30\n\tdev_loss_tmo 90\n\tprio const\n}\n"}}, 2)
    assert found.overrides == {"fast_io_fail_tmo": "8", "dev_loss_tmo": "90"}
    assert (found.luns[A]["no_path_retry"], found.luns[B]["no_path_retry"], found.defaults["prio"]) == ("12", "30", "alua")
