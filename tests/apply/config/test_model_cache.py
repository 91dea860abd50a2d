"""The model cache: a cached model equals a freshly built one, and each model is built once."""

from apply.config.model import build_model
from apply.config.model_cache import ModelCache

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "3600a098038314353763f505349676e35"
ONE = {f"wwid/{A}": {"alias": "one"}}
TWO = {f"wwid/{A}": {"alias": "two"}}
THREE: dict[str, dict[str, str]] = {}
TWINS = {f"wwid/{A}": {"alias": "x"}, f"wwid/{B}": {"alias": "x"}}
A_FIRST, B_FIRST = {f"wwid/{B}": (1, b"")}, {f"wwid/{A}": (1, b"")}


def test_equal_documents_have_one_model() -> None:
    models = ModelCache()
    first = models(ONE, A_FIRST)
    assert models({key: dict(options) for key, options in ONE.items()}, {}) is first and first == build_model(ONE, {})
    assert models(TWO, A_FIRST) == build_model(TWO, {}) != first


def test_the_last_two_models_are_cached() -> None:
    models = ModelCache()
    found = [models(document, {}) for document in (ONE, TWO, ONE, THREE, ONE, THREE, TWO)]
    assert found[0] is found[2] is found[4] and found[3] is found[5] and found[1] is not found[6]


def test_the_edit_order_is_part_of_the_key_when_it_matters() -> None:
    models = ModelCache()
    found = [models(TWINS, order) for order in (A_FIRST, B_FIRST, A_FIRST)]
    assert [[wwid for wwid, lun in model.luns.items() if lun.alias] for model in found] == [[A], [B], [A]]
    assert found[0] is found[2]


def test_the_feature_level_is_part_of_the_key() -> None:
    levels = iter([1, 1, 2, 2])
    models = ModelCache(lambda: next(levels))
    found = [models(ONE, {}) for _ in range(4)]
    assert [model.level for model in found] == [1, 1, 2, 2] and found[0] is found[1] and found[2] is found[3]
