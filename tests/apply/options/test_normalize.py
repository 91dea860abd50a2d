"""Normalization of option names and values as users type them."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.options.lookup import check_option
from apply.options.normalize import OLD_NAMES, normalize_option_name, normalize_option_value
from apply.options.option import Scope
from apply.options.tables import OPTION_TABLES
from apply.options.values import Choice
from store.errors import UsageError


@pytest.mark.parametrize(
    ("text", "name"),
    [
        *((spelling, "path-grouping-policy") for spelling in ("path_grouping_policy", "Path-Grouping-Policy", " path_grouping_policy:")),
        *(("checker", "path-checker"), ("default_path_checker", "path-checker"), ("default_selector", "path-selector")),
        *(("default_getuid_callout", "getuid-callout"), ("NoSuch_Thing", "NoSuch-Thing"), ("x=", "x=")),
    ],
)
def test_one_name_in_every_spelling(text: str, name: str) -> None:
    assert normalize_option_name(text) == name


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        *(("prio", word, "alua") for word in ("ALUA", "Alua", '"alua"', "= alua", " alua ")),
        *(("path-grouping-policy", word, "group_by_prio") for word in ("group-by-prio", "Group_By_Prio", "'group_by_prio'")),
        *(("path-selector", word, "service-time") for word in ("service_time 0", '"Service-Time 0"', "service-time")),
        *(("no-path-retry", word, "queue") for word in ("Queue", "= queue", '"QUEUE"')),
        *(("deferred-remove", word, "no") for word in ("No", "OFF", "= False", '"0"')),
        *(("flush-on-last-del", "Yes", "always"), ("alias", "= data1", "data1"), ("comment", '"so"', '"so"'), ("comment", "= x", "= x")),
    ],
)
def test_one_value_in_every_spelling(name: str, text: str, value: str) -> None:
    assert normalize_option_value(Scope.WWID, name, text) == value


@pytest.mark.parametrize(
    ("name", "text"), [("prio", "aluar"), ("prio", '"alua'), ("no-path-retry", "-1"), ("alias", "= mpatha"), ("alias", '""')]
)
def test_an_invalid_value_is_refused_in_its_original_spelling(name: str, text: str) -> None:
    with pytest.raises(UsageError) as caught:
        normalize_option_value(Scope.WWID, name, text)
    assert ascii(text) in caught.value.message and caught.value.code == "bad-value"


def test_an_old_name_hides_no_option() -> None:
    assert not [name for name in OLD_NAMES if any(name in table for table in OPTION_TABLES.values())]


_WORDS = [
    (name, word) for name, option in OPTION_TABLES[Scope.DEFAULTS].items() if isinstance(option.type, Choice) for word in option.type.words
]


@given(st.sampled_from(_WORDS), st.sampled_from([str.upper, str.title, str.swapcase]), st.sampled_from(["{}", '"{}"', "= {}", " {}"]))
def test_every_choice_is_case_insensitive(word: tuple[str, str], case: object, frame: str) -> None:
    name, value = word
    assert normalize_option_value(Scope.DEFAULTS, name, frame.format(case(value))) == check_option(Scope.DEFAULTS, name, value)  # type: ignore[operator]
