"""Which changes can select another path checker."""

import pytest

from apply.config.checker_changes import changes_checker


def device(vendor: str, setting: str) -> dict[str, str]:
    return {"text": f"devices {{\n device {{\n vendor {vendor}\n product X\n {setting}\n }}\n}}\n"}


@pytest.mark.parametrize(
    ("key", "before", "after", "changes"),
    [
        ("defaults", None, {"path-checker": "directio"}, True),
        ("defaults", {"detect-checker": "no"}, None, True),
        ("defaults", {"path-checker": "directio"}, {"path-checker": "directio", "failback": "manual"}, False),
        ("overrides", None, {"text": "overrides {\n path_checker directio\n}\n"}, True),
        ("overrides", device("A", "path_checker tur"), device("A", "path_checker rdac"), True),
        ("overrides", device("A", "path_checker rdac"), device("B", "path_checker rdac"), True),
        ("overrides", None, device("A", "prio alua"), False),
        ("wwid/36a", None, {"alias": "data"}, False),
    ],
)
def test_only_the_settings_of_the_checker_count(key, before, after, changes):
    assert changes_checker(key, before, after) == changes
