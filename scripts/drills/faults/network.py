"""Drills with network partitions."""

from scripts.cluster.relay import process_of_connection
from scripts.cluster.sample import LUN_A
from scripts.drills.acknowledged_edits import send_edit
from scripts.drills.drill import drill
from scripts.drills.harness import DrillHarness
from scripts.drills.waits import pid, until


@drill(5, "both sides of a partition write; concurrent edits of one key become a conflict")
def partition(rig: DrillHarness) -> str:
    n1, n2, n3 = nodes = rig.start("editor", "editor", relayed=True)
    rig.cluster.partition([n1], [n2, n3])
    for node in (n1, n2):
        rig.edits.write(node)
        response = send_edit(node, "POST", "/v1/config/wwids", {"wwid": LUN_A, "options": {"comment": f"side-{node.name}"}})
        assert response.status == 200, response.body
    with rig.timed_recovery():
        rig.cluster.heal()
    for node in nodes:
        [conflict] = until("the conflict shows", lambda node=node: node.get("/v1/conflicts")["conflicts"])
        assert "side-n1" in str(conflict) and "side-n2" in str(conflict), conflict
    n3.run("resolve", conflict["key"], "--take", "1")
    until("no conflict is left", lambda: not any(node.get("/v1/conflicts")["conflicts"] for node in nodes))
    return "one conflict with both values on all nodes; resolve ended it"


@drill(6, "a one-way partition is reported, and edits still replicate", long=True)
def one_way_cut(rig: DrillHarness) -> str:
    n1, _, n3 = rig.start("editor", "editor", relayed=True)
    assert rig.cluster.relays is not None
    rig.cluster.relays.set_filter(lambda source, port: port != n3.ports[1] or process_of_connection(source, port, [pid(n1)]) is None)
    message = "n1 cannot connect to n3"
    until("the partition is reported", lambda: message in str(n1.get("/v1/members/reach")))
    for node in (n1, n3):
        rig.edits.write(node)
    rig.wait_converged()
    with rig.timed_recovery():
        rig.cluster.heal()
        until("the partition is no longer reported", lambda: message not in str(n1.get("/v1/members/reach")))
    return f"'{message}'; edits passed both ways"


@drill(7, "the cluster recovers from a flapping link", long=True)
def flapping(rig: DrillHarness) -> str:
    n1, n2 = rig.start("editor", relayed=True)
    cuts = 14
    with rig.edits.writing(n1, n2, pause=0.4):
        for _ in range(cuts):
            rig.cluster.heal()
            rig.edits.wait_for_more(rig.random.randint(2, 5))
            rig.cluster.partition([n1], [n2])
            rig.edits.wait_for_more(rig.random.randint(2, 5))
    with rig.timed_recovery():
        rig.cluster.heal()
    return f"both ends wrote through {cuts} cuts"
