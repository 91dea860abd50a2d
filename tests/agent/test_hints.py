"""Every command in the hint of a LUN's or a storage's problem works when it is pasted.

The admin is on n1 and the problem is on n2. Commands of `pathmesh` run against a complete agent in virtual time, and those of
multipathd against the simulated daemon of n2. Other programs would change this machine, so only their arguments and the named host are
checked.
"""

import pytest
from click.testing import CliRunner

from agent.cli.root import root
from agent.cluster.diagnosis.grouping import group_findings
from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from apply.cells.storage import PROXMOX_PREFIX
from store.codes.host import DAEMON_CODES
from store.codes.maps import FLAG_CODES, MAP_CODES, NO_MAP_CODES, PATH_USED_DIRECTLY, SINGLE_POINT_OF_FAILURE, UNKNOWN_STATE_CODES
from store.codes.storages import COPIED_LUN, PROXMOX_CODES, SESSION_MISSING, STORAGE_CODES, VG_ON_TWO_LUNS
from store.codes.table import needs_action
from store.health.cells import MULTIPATH_MAP, STORAGE, Cell, pack
from store.health.matrix import Expectation, Freshness, RowInputs
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.pasting import commands_in, parse

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("checked_steps")]

WWID = "3600140500000000a0000000000000001"
LUN_FILE = f'[[lun]]\nwwid = "{WWID}"\nvendor = "LAB"\nproduct = "DISK"\nsize_bytes = 67108864\n' + "".join(
    f'[[lun.path]]\ndev = "sd{letter}"\nhost_wwpn = "0x210000000000000{port}"\ntarget_wwpn = "0x500000000000000{port}"\n'
    for port, letter in enumerate("ab", 1)
)
LUN_CODES = [code for group in (MAP_CODES, NO_MAP_CODES, UNKNOWN_STATE_CODES, FLAG_CODES, DAEMON_CODES) for code in group.entries] + [
    COPIED_LUN,
    VG_ON_TWO_LUNS,
]
NOT_FROM_A_MAP = (PATH_USED_DIRECTLY, SINGLE_POINT_OF_FAILURE)
"""No map reports these codes, so their hints cannot be built from one."""
CASES = [(MULTIPATH_MAP, WWID, code) for code in LUN_CODES if not code.startswith("reporter-") and code not in NOT_FROM_A_MAP]
CASES += [(STORAGE, "vm", code) for code in STORAGE_CODES.entries] + [(STORAGE, "san", SESSION_MISSING)]
CASES += [(STORAGE, f"{PROXMOX_PREFIX}guests", code) for code in PROXMOX_CODES.entries]
DETAILS = {
    MULTIPATH_MAP: {"alias": "pool", "better_group": 1, "left_out": ["sdb"]},
    STORAGE: {"vg": "data", "luns": [WWID], "missing": ["10.0.0.1:3260"]},
}
NEEDS_LVM = {"create-vg", "deactivate"}
"""These need real LVM, which the guest tests have. Here they are only parsed."""
REAL_FAULTS = {
    "merged-luns": LUN_FILE.replace('"LAB"', '"OTHER"').replace('"DISK"', '"OTHER"'),
    "product-differs": LUN_FILE.replace('"DISK"', '"OTHER"'),
    "lun-shrunk": LUN_FILE.replace("67108864", "33554432"),
}
"""The LUN file of n2 for the problems whose commands are refused for a LUN that does not have the problem."""


def run(node, *words):
    result = CliRunner().invoke(root, ["--socket", node.client.path, *words], prog_name="pathmesh")
    assert result.exception is None or isinstance(result.exception, SystemExit), result.exception
    return result


@pytest.fixture(scope="module")
def cluster():
    with virtual_nodes(2) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def nodes(cluster):
    for node in cluster.nodes:
        node.luns.write_text(LUN_FILE)
    with cluster.running():
        first = cluster.nodes[0]
        for command in (
            f"lun add {WWID} --alias pool",
            "storage add lvm vm vgname=data",
            "storage add iscsi san target=iqn.2001-05.com.example:a portals=127.0.0.1",
        ):
            assert (result := run(first, *command.split())).exit_code == 0, result.output

        def states():
            return [cell["state"] for cell in first.get(f"/v1/luns/{WWID}")["nodes"].values()]

        cluster.wait_for("the LUN is healthy on both nodes", lambda: states() == ["healthy", "healthy"])
        yield {node.name: node for node in cluster.nodes}


@pytest.fixture
def real_fault(cluster, nodes, code):
    """Give the LUN the problem for the duration of the test, if its commands require that."""
    if code not in REAL_FAULTS:
        yield
        return

    def is_reported():
        return code in [found["code"] for found in nodes["n1"].get(f"/v1/luns/{WWID}")["findings"]]

    nodes["n2"].luns.write_text(REAL_FAULTS[code])
    cluster.wait_for("the problem is reported", is_reported)
    yield
    nodes["n2"].luns.write_text(LUN_FILE)
    cluster.wait_for("the problem is over", lambda: not is_reported())


def hint_for(kind, name, code):
    """Return the hint that users see when n2 reports this code."""
    field = {"flags": [code]} if not needs_action(code) else {}
    cells = {"n2": {name: pack(Cell(kind, name, "degraded", (code,), DETAILS[kind] | field))}}
    [row] = diagnosed_rows(kind, RowInputs(cells, {"n2": Freshness.FRESH}), {name: Expectation(frozenset({"n2"}), wanted=True)})
    return next(each for each in group_findings(row.findings, str) if each.code == code).json()["hint"]


@pytest.mark.parametrize(("kind", "name", "code"), CASES, ids=[f"{kind}-{code}" for kind, _, code in CASES])
@pytest.mark.usefixtures("real_fault")
def test_the_commands_of_a_hint_work_as_pasted(nodes, kind, name, code):
    hint = hint_for(kind, name, code)
    for program, *words in commands_in(hint.replace("accept ID", "accept 5f0c2a91").replace("--reason TEXT", "--reason intended")):
        names_host = "on n2" in hint
        if program == "pathmesh":
            command = parse(words)
            if command.name in NEEDS_LVM or words[0] == "accept":  # the tests of `accept` paste it, because it needs a real problem
                continue
            is_write = any("--dry-run" in option.opts for option in command.params)
            result = run(nodes["n2" if command.name in ("apply", "doctor") else "n1"], *words, *(["--dry-run"] if is_write else []))
            if "--dead" in words:  # the LUN of this test works, so the command must find it and refuse
                assert result.exit_code and "pool is not dead" in result.output, (hint, result.output)
                continue
            assert result.exit_code == 0 or (command.name == "doctor" and result.exit_code == 1), (hint, result.output)
            assert names_host or command.name not in ("apply", "doctor"), hint
            assert "n2" in words or command.name not in ("accept", "maps"), hint
        else:
            assert names_host, hint
            if program == "multipathd" and words[0] != "show":
                assert nodes["n2"].ask_host(" ".join(words)).strip() == "ok", hint


@pytest.mark.parametrize("command", ["config apply", "config diff", "overrides set", "overrides check"])
def test_the_advice_to_import_names_the_file(nodes, tmp_path, command):
    file = tmp_path / "my multipath.conf"
    file.write_text(f"multipaths {{\n multipath {{\n wwid {WWID}\n alias pool\n }}\n}}\n")
    assert f"`pathmesh config import '{file}'`" in run(nodes["n1"], *command.split(), str(file)).output


@pytest.mark.parametrize("mistake", ["lun set pool comment=", "defaults set prio=", "storage set vm nodes=", "lun set pool alias=a/b"])
def test_the_step_for_a_wrong_value_works(nodes, mistake):
    [_, *words], *_ = commands_in(run(nodes["n1"], *mistake.split()).output)
    assert "--help" not in words
    assert run(nodes["n1"], *words).exit_code == 0
