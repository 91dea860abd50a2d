"""The parts of the Ansible role that can be checked without Ansible. `scripts/package --check` runs the role itself."""

import re
import runpy
from pathlib import Path

import pytest

from agent.base.statedir.node_identity import NodeIdentity
from agent.base.statedir.watermark import Watermark, encode_watermark
from scripts.manual.pages import ROOT

ROLE = ROOT / "packaging/ansible/roles/pathmesh"
read_cluster = runpy.run_path(str(ROLE / "files/inspect_host.py"))["read_cluster"]


@pytest.mark.parametrize("name", ["s", "x" * 10, "x" * 31, "x" * 32, "Zürich 1", "倉" * 63])
def test_the_role_reads_the_cluster_from_the_guard_file(tmp_path: Path, name: str) -> None:
    cluster_id = "0123456789abcdef" * 2
    (tmp_path / "guard").write_bytes(encode_watermark(Watermark(NodeIdentity("cluster-id", bytes(16), cluster_id, name))))
    assert read_cluster(tmp_path / "guard") == {"cluster_id": cluster_id, "cluster_name": name}


def test_a_missing_or_damaged_guard_file_names_no_cluster(tmp_path: Path) -> None:
    assert read_cluster(tmp_path / "guard") == {}
    (tmp_path / "guard").write_bytes(b"pathmesh-guard-1 damaged")
    assert read_cluster(tmp_path / "guard") == {}


def test_every_variable_has_a_default_and_a_specification() -> None:
    def names(path: Path, pattern: str) -> list[str]:
        return re.findall(pattern, path.read_text(), re.MULTILINE)

    defaults = names(ROLE / "defaults/main.yml", r"^(\w+):")
    assert defaults
    assert names(ROLE / "meta/argument_specs.yml", r"^ {6}(\w+):") == defaults
