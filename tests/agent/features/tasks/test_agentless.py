"""The warnings of plans about a node of Proxmox VE that has no agent."""

from dataclasses import replace

import pytest

from agent.base.settings.schema import ProxmoxSettings
from agent.base.statedir.bootstrap import init_cluster
from agent.features.tasks.agentless import agentless_warnings
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.proxmox import ProxmoxFacts, SharedStorage
from apply.tasks.task import Operation, Task
from scripts.cluster.nodes import wait_for
from tests.agent.features.tasks.planning import ID, A, B
from tests.agent.host.tasks.hosted_agent import DATA, HostedAgent, lun_file
from tests.support.nodes import LiveNode, make_settings


@pytest.mark.anyio
async def test_the_warning_depends_on_the_task(site):
    facts = ProxmoxFacts("pve1", "lab", ["pve1", "pve9"], [SharedStorage("vm", "lvm", None, [A])])
    task = Task(id=ID, operation=Operation.RESIZE, nodes=("n1", "n2"), wwid=A)

    def warnings(**fields):
        return "\n".join(agentless_warnings(site.view, replace(task, **fields)))

    await site.report("n1", facts_cell(facts.SUBJECT, facts))
    assert warnings().startswith("not checked: the Proxmox VE node pve9")
    await site.report("n2", facts_cell(facts.SUBJECT, ProxmoxFacts()))
    assert "pve9 has no agent" in warnings() and "map first" in warnings(pvresize_node="n1")
    assert "before you unmap" in warnings(operation=Operation.RETIRE_DEAD)
    assert "Scan" in warnings(operation=Operation.RESCAN, wwid="")
    assert warnings(wwid=B) == warnings(operation=Operation.RESCAN, wwid="", nodes=("n1",)) == ""


@pytest.mark.slow
def test_an_agent_reads_the_members_and_names_the_node_in_the_audit_and_in_plans(tmp_path):
    file = tmp_path / "pve" / "storage.cfg"
    file.parent.mkdir()
    file.write_text(f"lvm: vm\n\tvgname vm\n\tbase san:0.0.1.dm-uuid-mpath-{DATA}\n\tshared 1\n")
    file.with_name(".members").write_text('{"nodename": "pve1", "cluster": {"name": "lab"}, "nodelist": {"pve1": {}, "pve9": {}}}')
    settings = replace(make_settings(tmp_path), proxmox=ProxmoxSettings(storage_cfg=file))
    init_cluster(settings, "n1", "san")
    with LiveNode(settings, luns=lun_file()) as node:
        HostedAgent(node).add(DATA, alias="data")
        wait_for("the map is reported", lambda: [lun["state"] for lun in node.get("/v1/status")["luns"]] == ["healthy"])
        [check] = (check for check in node.get("/v1/audit")["checks"] if check["code"] == "node-without-agent")
        assert [warning["where"] for warning in check["warnings"]] == ["data on pve9"]
        for operation, body in (("rescan", {}), ("resize", {"lun": DATA})):
            answer = node.ask("POST", f"/v1/tasks/{operation}?dry_run=true", body)
            assert any("pve9 has no agent" in warning for warning in answer.json["plan"]["warnings"])
