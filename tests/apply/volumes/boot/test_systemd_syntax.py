"""The syntax of systemd's files."""

import pytest

from apply.volumes.boot.systemd_syntax import sections_of, unit_settings


@pytest.mark.parametrize(
    ("text", "settings"),
    [
        ("[Mount]\n#Options=noatime,\\\nWhat=a", {"Mount.What": ["a"]}),
        ("[Mount]\n  ;Options=noatime,\\\nWhat = a", {"Mount.What": ["a"]}),
        ("[Unit]\nWants=a\\\n# b\nc\\\n\nAfter=d\\", {"Unit.Wants": ["a c"], "Unit.After": ["d"]}),
        ("[Mount]\nOptions=a\\\\\nWhat=b", {"Mount.Options": ["a\\\\"], "Mount.What": ["b"]}),
        ("[Mount]\nOptions=a\\ \nWhat=b", {"Mount.Options": ["a\\"], "Mount.What": ["b"]}),
        ("\ufeff[Unit]\r\nWants=a\\\r\nb\r\n", {"Unit.Wants": ["a b"]}),
        ("What=a\n[Mount]\nWhere=b", {"Mount.Where": ["b"]}),
        ("[Mount\nWhat=a", {"Mount.What": ["a"]}),
    ],
)
def test_lines(text, settings):
    assert unit_settings([text]) == settings


def test_a_drop_in_resets_values_but_no_dependencies_and_continues_nothing():
    texts = ["[Unit]\nWants=a\n[Mount]\nWhat=b\nType=xfs\\", "[Unit]\nWants=\n[Mount]\nWhat=\nWhat=c", "What=d"]
    assert unit_settings(texts) == {"Unit.Wants": ["a"], "Mount.What": ["c"], "Mount.Type": ["xfs"]}


def test_an_open_header_is_an_error_for_the_network_managers():
    with pytest.raises(ValueError, match="header"):
        sections_of("[Match\nName=a")
