"""The rule for a LUN's name: it means this LUN on every node, or it is the WWID."""

from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.view.matrix.lun_naming import LunNaming
from apply.cells.situations import split_cell
from apply.config.model import Lun
from store.health.cells import MULTIPATH_MAP, Cell


def maps(**names):
    return {wwid: split_cell(Cell(MULTIPATH_MAP, wwid, "healthy", (), {"alias": name})) for wwid, name in names.items()}


def names_of(*nodes, **aliases):
    naming = LunNaming()
    for cells in nodes:
        naming.update_maps({}, cells, cells)
    naming.update_aliases({wwid: Lun(wwid, alias=alias) for wwid, alias in aliases.items()}, aliases)
    return naming.names()


def test_a_name_on_which_the_nodes_agree_is_shown():
    missing = {"a": split_cell(Cell(MULTIPATH_MAP, "a", "missing", (), {}))}
    names = names_of(maps(a="mpatha", b="mpathb"), maps(a="mpatha"), missing)
    assert (names.short("a"), names.full("b"), names.full("c")) == ("mpatha", "mpathb (b)", "c")


def test_a_lun_with_two_names_is_shown_by_its_wwid():
    assert names_of(maps(a="mpatha", b="mpathb"), maps(a="mpathc", b=None)).aliases == {}


def test_a_name_that_only_one_node_has_for_each_of_two_luns_is_not_shown():
    assert names_of(maps(a="mpatha"), maps(b="mpatha")).aliases == {}


def test_a_map_that_is_named_like_the_wwid_of_another_lun_is_shown_by_its_own():
    assert names_of(maps(a="b", b="mpathb")).aliases == {"b": "mpathb"}


def test_a_configured_alias_belongs_to_its_lun():
    names = names_of(maps(a="mpatha", b="mail", c="mpathc"), a="mail", c="wiki")
    assert [*map(names.short, "abc")] == ["mail (a)", "b", "wiki"]
    assert names.uncontested({"a": "mail", "c": "wiki"}) == {"c": "wiki"}


def test_only_a_generated_name_of_another_lun_is_misleading():
    names = names_of(maps(a="mpatha", b="mail"))
    assert names.is_misleading("mpatha", "b")
    assert not any(names.is_misleading(name, "a") for name in ("mpatha", "mpathz", "mail"))


NAMES = st.dictionaries(st.sampled_from("abc"), st.sampled_from(["x", "y", "z", None]))


@given(st.lists(st.tuples(st.sampled_from(["n1", "n2"]), NAMES), max_size=6))
def test_following_the_changes_gives_the_names_of_a_fresh_start(reports):
    naming, nodes = LunNaming(), {}
    for node, names in reports:
        before, nodes[node] = nodes.get(node, {}), maps(**names)
        naming.update_maps(before, nodes[node], before.keys() | nodes[node].keys())
        assert naming.names() == names_of(*nodes.values())
        assert len(set(map(naming.names().short, "abc"))) == 3
