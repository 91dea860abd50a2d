"""Checks of `--node` and `--lun` against a running agent of any release, on a sample SAN with two nodes and guests."""

import json
from typing import Any

LISTS = ("status", "matrix", "lun ls", "node ls", "guest ls", "storage ls", "task ls", "san ls")


def listed(node: Any, command: str, key: str, field: str) -> list[Any]:
    """Run a command, and return one field of each entry of a list in its JSON."""
    return [entry[field] for entry in json.loads(node.run(*command.split(), "--json").stdout)[key]]


def assert_filters_work(node: Any) -> None:
    """Check that the filters select, and that no list accepts an unknown name."""
    wwid = node.get("/v1/luns/vm-02")["wwid"]
    assert listed(node, "status --lun vm-02", "luns", "wwid") == [wwid]
    assert listed(node, "matrix vm-02", "resources", "id") == [wwid]
    assert listed(node, "lun ls --lun vm-02", "wwids", "wwid") == [wwid]
    assert listed(node, "node ls --lun vm-02", "nodes", "node") == ["n1", "n2"]
    assert listed(node, "node members --node n2", "members", "name") == ["n2"]
    assert set(listed(node, "guest ls --node n2", "guests", "node")) == {"n2"}
    assert {wwid in luns for luns in listed(node, "guest ls --lun vm-02", "guests", "luns")} == {True}
    assert set(listed(node, "san ls --node n2 --lun vm-02", "parts", "node")) == {None, "n2"}
    for command in LISTS:
        node.run(*command.split(), "--node", "n2", "--lun", "vm-02")
        for option in ("--node", "--lun"):
            done = node.run(*command.split(), option, "n4", "--json", check=False)
            assert (done.returncode, done.stdout) == (1, "") and "n4" in done.stderr, (command, option)
    done = node.run("status", "n4", check=False)
    assert done.returncode == 1 and "n4" in done.stderr
