"""Each step that edits a file names the file's owner, in the audit and in the status."""

import re
from pathlib import Path

import msgspec
import pytest

from agent.cluster.diagnosis.file_owners import EDITED_FILES, owner_warning
from agent.features.audit.facts.files import file_owners
from agent.features.audit.model.check import NotChecked, Warn
from apply.cells.audit.facts import read_facts
from apply.cells.audit.files import FileFacts
from apply.cells.audit.layers import LayerFacts, LayerGroup, Verdict
from apply.files.generated import correction_hint, owner_of, removal_hint
from apply.files.host_paths import HostPaths
from scripts.golden.host.audit import OWNER_FACTS
from store.codes.table import hint_for
from store.health.cells import Cell
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.features.audit.reports import SOUND, giving, report_of

ROOT = Path(__file__).parents[4]
MAIN, LOCAL = "/etc/multipath.conf", "/etc/multipath/conf.d/local.conf"


@pytest.mark.parametrize(
    ("text", "owner"),
    [
        ("# VDSM REVISION 2.2\n", "VDSM (oVirt)"),
        ("# VDSM REVISION 2.2\n# VDSM PRIVATE\n", ""),
        ("# This file is managed by Salt. Do not edit it\n", "Salt"),
        ("#\n# /etc/fstab\n# Created by anaconda on Mon Jan  4\n", ""),
        ("defaults {\n}\n", ""),
    ],
)
def test_only_a_program_that_writes_the_file_again_is_its_owner(text, owner):
    assert owner_of(MAIN, text) == owner


def test_a_host_reports_the_owners_of_the_files_that_steps_edit(tmp_path):
    paths = HostPaths(tmp_path / "etc/multipath", tmp_path)
    paths.conf_dir.mkdir(parents=True)
    (tmp_path / "etc/nvme/directory").mkdir(parents=True)
    paths.main_conf.write_text("# VDSM REVISION 2.2\n")
    (paths.conf_dir / "pve-aliases.conf").write_text("")
    (tmp_path / "etc/fstab").write_bytes(b"# Ansible managed \xff\n")
    (tmp_path / "etc/crypttab").write_text("# name device\n")
    assert file_owners(paths, tmp_path) == {
        str(paths.main_conf): "VDSM (oVirt)",
        str(paths.conf_dir / "pve-aliases.conf"): "Proxmox VE",
        "/etc/fstab": "Ansible",
    }


@pytest.mark.parametrize(
    ("step", "finding", "edited"),
    [
        ("Correct or remove the line", f"{LOCAL}, line 3: multipathd ignores 'x'", [LOCAL]),
        (removal_hint(LOCAL, "failback"), "", [LOCAL]),
        (hint_for("mixed-path-group"), "", [MAIN, LOCAL]),
        (f"Add the line to the blacklist section of {MAIN}.", "", [MAIN]),
        ("Correct the line", "systemd makes no unit of its line in /etc/crypttab", ["/etc/crypttab"]),
        ("Make the filter in lvm.conf accept the map", "", ["/etc/lvm/lvm.conf"]),
        ("Add the route to the configuration of ifupdown2", "", ["/etc/network/interfaces"]),
        ("Check the interfaces, and run `multipath -a` to extend /etc/multipath/wwids", "", []),
        ("", "systemd generates a unit from /etc/fstab", []),
    ],
)
def test_the_owner_is_named_for_the_files_that_a_step_edits(step, finding, edited):
    paths = [MAIN, LOCAL, "/etc/fstab", "/etc/crypttab", "/etc/lvm/lvm.conf", "/etc/network/interfaces"]
    assert [path for path in paths if owner_warning(step, finding, ["n1"], {"n1": {path: "Puppet"}})] == edited


def test_an_owner_is_named_once_and_only_for_its_nodes():
    path = "/etc/multipath/conf.d/pve-aliases.conf"
    assert not owner_warning(correction_hint(path), f"{path}, line 1: x", ["n1"], {"n1": {path: "Proxmox VE"}})
    owners = {"n2": {"/etc/fstab": "Ansible"}}
    assert not owner_warning("Edit /etc/fstab", "", ["n1"], owners)
    assert "/etc/fstab on n2 " in owner_warning("Edit /etc/fstab", "", ["n1", "n2"], owners)


def test_each_file_that_the_hints_of_the_codes_name_is_known():
    sources = "".join(file.read_text() for file in (ROOT / "store/codes/audit").glob("*.py"))
    named = {path.rstrip(".") for path in re.findall(r"/etc/[\w./-]+", sources)} - {"/etc/multipath/wwids"}
    patterns = [f"/{pattern}" for kind in EDITED_FILES for pattern in kind.patterns]
    assert named and [path for path in named if not any(map(Path(path).match, patterns))] == []


def test_warnings_doubts_and_layers_of_the_audit_name_the_owner():
    step = "Add `nofail` in /etc/fstab"
    check = giving("layer-not-persistent", Warn("n1", "x", step), NotChecked("n1", "y", settle=step))
    layers = LayerFacts([LayerGroup("mount", ["/srv"], count=1)], [Verdict("does-not-return", "z", step)])
    report = report_of(check, n1=[*SOUND, OWNER_FACTS, layers])
    [result] = report["checks"]
    cures = [item["cure"] for item in (*result["warnings"], *result["not_checked"], *report["layers"][0]["layers"])]
    assert len(cures) == 4 and all("Ansible" in cure and cure.endswith(step) for cure in cures)


@pytest.mark.slow
def test_the_status_the_audit_and_the_apply_of_an_agent_name_the_owner():
    with virtual_nodes(1, {"multipath": {"mode": "manage"}}) as cluster:
        [node] = cluster.nodes
        (node.etc / "conf.d/local.conf").write_text("# Ansible managed\ndefaults {\n failback soon\n}\n")
        node.luns.write_text("")
        with cluster.running():
            node.run("defaults", "set", "polling-interval=7")
            cluster.wait(60)
            node.run("audit", "--refresh", check=False)
            [problem] = (item for item in cluster.get("/v1/status")["problems"] if item["code"] == "local-file-broken")
            [check] = (item for item in cluster.get("/v1/audit?refresh=false")["checks"] if item["code"] == "local-file-broken")
            [note] = (item for item in cluster.get("/v1/apply")["apply"]["notes"] if item["code"] == "local-file-broken")
    assert [step.count("is managed by Ansible") for step in (problem["hint"], check["warnings"][0]["cure"], note["hint"])] == [1, 1, 1]


def test_the_golden_cell_is_read():
    cell = msgspec.msgpack.decode((ROOT / "tests/data/golden/audit_owners-1/files.cell").read_bytes(), type=Cell)
    assert read_facts(cell, FileFacts).facts.owners == OWNER_FACTS.owners
