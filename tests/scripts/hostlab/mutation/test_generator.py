"""The generator finds what a step has stored, and makes one mechanical change to it."""

import ast
import sys
from pathlib import Path
from random import Random

import pytest

from scripts.hostlab.mutation import generator
from scripts.hostlab.mutation.generator import Change, Stored, mutate, stored_between

ENTRY = "/dev/mapper/data /srv/data ext4 _netdev,nofail 0 0"


def changes_of(stored):
    return {mutate(Random(seed), stored) for seed in range(400)}


def test_a_step_owns_only_what_it_has_added():
    before = {"/etc/fstab": "root\n", "/etc/same": "a\n", "/etc/old-link": None}
    after = before | {"/etc/fstab": f"root\n# data\n{ENTRY}\n", "/etc/new": "\n# comment\nkey = 1\n", "/etc/link": None}
    assert stored_between(before, after) == [
        Stored("lines", "/etc/fstab", (ENTRY,)),
        Stored("link", "/etc/link"),
        Stored("file", "/etc/new", ("key = 1",)),
    ]


@pytest.mark.parametrize(
    ("stored", "actions"),
    [
        (Stored("lines", "/etc/fstab", (ENTRY,)), {"edit"}),  # Other setups have lines in the same file.
        (Stored("file", "/etc/new", ("key = 1",)), {"edit", "remove", "rename"}),
        (Stored("file", "/etc/empty"), {"remove", "rename"}),
        (Stored("link", "/etc/link"), {"remove", "rename"}),
        (Stored("unit", "a.service"), {"disable", "mask"}),
        (Stored("package", "a"), {"uninstall"}),
        (Stored("switch", "a --off"), {"run"}),
    ],
)
def test_each_kind_has_its_changes(stored, actions):
    assert {(change.action, change.name) for change in changes_of(stored)} == {(action, stored.name) for action in actions}


def test_an_edit_removes_or_alters_a_line_or_a_value():
    results = {change.new for change in changes_of(Stored("lines", "/etc/a", ("on = 7,ab",)))}
    removed = {None, "on = ab", "on = 7"}
    altered = {"off = 7,ab", "on = 8,ab", "on = 70,ab", "on = 0,ab", "on = 7,abb", "on = 7,a"}
    assert results == removed | altered


def test_an_edit_changes_exactly_one_line():
    lines = ("a {", "}", "b {", "}", "0", ENTRY)
    text = "".join(f"{line}\n" for line in lines)
    edits = changes_of(Stored("lines", "/etc/a", lines))
    assert all(change.edited(text) != text for change in edits)
    assert {change.edited(text) for change in edits if change.old == "}"} == {text.replace("{\n}\nb", "{\nb"), text.replace("}\n0", "0")}


def test_an_edit_of_a_missing_line_is_an_error():
    with pytest.raises(ValueError, match="/etc/a has no line 'x'"):
        Change("edit", "/etc/a", "x", None, occurrence=1).edited("x\n")


def test_the_generator_knows_nothing_of_the_product():
    nodes = list(ast.walk(ast.parse(Path(generator.__file__).read_text())))
    modules = [node.module for node in nodes if isinstance(node, ast.ImportFrom)]
    modules += [alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names]
    assert {module.partition(".")[0] for module in modules} <= sys.stdlib_module_names
