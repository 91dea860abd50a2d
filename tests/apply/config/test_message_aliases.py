"""The aliases that are added to the WWIDs in a message."""

import pytest

from apply.config.message_aliases import findings_with_aliases, section_finding, with_aliases
from store.codes.finding import finding_at

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "eui.0025388b91c1a2b3"
ALIASES = {A: "data", B: "vm-01"}


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        (f"LUN {A}: invalid", f"LUN data ({A}): invalid"),
        (f"{A} is visible", f"data ({A}) is visible"),
        (f"the paths of {A}, {B}.", f"the paths of data ({A}), vm-01 ({B})."),
        (f"LUN {A}: /dev/mapper/data is renamed", f"LUN data ({A}): /dev/mapper/data is renamed"),
    ],
)
def test_the_alias_precedes_the_wwid_once(message: str, expected: str) -> None:
    assert with_aliases(message, ALIASES.get) == expected
    assert with_aliases(expected, ALIASES.get) == expected


@pytest.mark.parametrize(
    "message",
    [f"run `pathmesh lun rm {A} --yes`", f"wwid/{A} and /dev/mapper/{A}", f"LUN {A}0", f"alias 'data' of {A} is used", f"map old ({A})"],
)
def test_commands_paths_and_luns_that_are_already_named_are_unchanged(message: str) -> None:
    assert with_aliases(message, ALIASES.get) == message


DOCUMENT = {f"wwid/{wwid}": {"alias": alias} for wwid, alias in ALIASES.items()}


@pytest.mark.parametrize(
    ("template", "parameters", "expected"),
    [
        ("this loses data", {}, f"LUN data ({A}): this loses data"),
        ("it collides with {other_lun}", {"other_lun": B}, f"LUN data ({A}): it collides with vm-01 ({B})"),
        ("it hides {luns}", {"luns": f"{B}, 36001 and 2 more"}, f"LUN data ({A}): it hides vm-01 ({B}), 36001 and 2 more"),
        ("alias {alias!r} is used", {"alias": "data"}, f"LUN {A}: alias 'data' is used"),
        ("{error}", {"error": f"{{lun}} {B}"}, f"LUN data ({A}): {{lun}} {B}"),
    ],
)
def test_only_the_parameters_decide_where_a_finding_gets_an_alias(template: str, parameters: dict[str, str], expected: str) -> None:
    [named] = findings_with_aliases([section_finding("code", f"wwid/{A}", template, **parameters)], DOCUMENT)
    assert named.message == expected and named.parameter("lun") == A
    assert findings_with_aliases([named], DOCUMENT) == (named,)


def test_a_finding_keeps_its_position() -> None:
    [named] = findings_with_aliases([finding_at("code", "overrides", "it hides {luns}", luns=A).at(2, 3)], DOCUMENT)
    assert (named.message, named.unlocated_message) == (f"line 2, column 3: it hides data ({A})", f"it hides data ({A})")
