"""Validity of the example settings file."""

import re
import tomllib
from dataclasses import fields
from pathlib import Path

from agent.base.settings.file import check_settings
from agent.base.settings.schema import SETTINGS_TABLES, effective_settings
from scripts.reference import settings


def test_the_unmodified_example_changes_no_setting(tmp_path: Path) -> None:
    file = tmp_path / "pathmesh.toml"
    file.write_text(settings.example())
    assert effective_settings(check_settings(file)[0]) == effective_settings(check_settings(None)[0])


def test_every_line_of_the_example_can_be_uncommented(tmp_path: Path) -> None:
    file = tmp_path / "pathmesh.toml"
    file.write_text(re.sub(r"(?m)^#(?! )", "", settings.example()))
    assert {name: set(table) for name, table in tomllib.loads(file.read_text()).items()} == {
        name: {row.name for row in fields(table)} for name, table in SETTINGS_TABLES.items()
    }
    assert check_settings(file)[1] == []
