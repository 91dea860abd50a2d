"""The settings of the main drop-in: writing, reading back, and removing aliases."""

from hypothesis import given
from hypothesis import strategies as st

from apply.config.model import Lun, Model
from apply.files.header import is_intact, strip_header, with_body
from apply.files.main_file import MainFile, read_main_file
from apply.files.render import MAIN_DROP_IN, render_drop_ins

LUNS = {w: Lun(w, alias=a, options={"no_path_retry": "5"}) for w, a in [("361", "a"), ("362", "b"), ("363", None)]}
WORDS = st.text(alphabet='ab"# {}!é', min_size=1, max_size=6).filter(lambda text: text.strip() == text)


def test_aliases_are_removed_from_the_given_luns_only() -> None:
    rendered = render_drop_ins(Model(luns=LUNS, empty=False), digest="d", tools_version=None)
    present = rendered.files[MAIN_DROP_IN]
    neutral = with_body(present.content, rendered.main.without_aliases({"362", "363"}).text())
    assert strip_header(neutral) == strip_header(present.content).replace(b'\t\talias "b"\n', b"") != strip_header(present.content)
    assert is_intact(neutral)
    assert with_body(present.content, rendered.main.without_aliases(()).text()) == present.content


@given(st.dictionaries(st.sampled_from(["361", "362", "363"]), WORDS, min_size=1))
def test_any_name_is_read_back(aliases: dict[str, str]) -> None:
    main = MainFile({"prio_args": "x"}, {wwid: {"wwid": wwid, "alias": alias} for wwid, alias in aliases.items()})
    assert read_main_file(main.text()) == main
    assert read_main_file(main.without_aliases(aliases).text()).luns == {wwid: {"wwid": wwid} for wwid in aliases}


def test_a_missing_file_sets_nothing() -> None:
    assert read_main_file("") == MainFile()


def test_fabric_notifications() -> None:
    assert [MainFile(defaults).listens_to_fabric for defaults in ({}, {"marginal_pathgroups": "fpin"})] == [False, True]
