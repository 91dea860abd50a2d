"""Drills with members that are removed or that exceed their permissions."""

import time

from scripts.cluster.sample import LUN_A
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS, config_sections, send_edit
from scripts.drills.drill import drill
from scripts.drills.files import copy_state_dir, restore_state_dir
from scripts.drills.harness import DrillHarness
from scripts.drills.waits import assert_refused, create_join_token, until, wait_for_finding


@drill(9, "an evicted member can neither write nor receive new edits")
def evicted(rig: DrillHarness) -> str:
    n1, n2, n3 = rig.start("editor", "admin")
    rig.edits.write(n3)
    rig.wait_converged()
    n1.run("node", "evict", "n3")
    rig.replicas = [n1, n2]
    rig.wait_converged()
    wait_for_finding(n3, "retired")
    rig.edits.write(n2, LUN_A)
    rig.wait_converged()
    response = rig.edits.try_write(n3)
    assert response.status >= 400 and LUN_A not in config_sections(n3), "n3 still takes part"
    return f"the node is notified, keeps its old state, and rejects writes with {response.json['code']}"


@drill(10, "an evicted node stays evicted after a restore", how="its edits while isolated must not spread, and are not counted", long=True)
def evicted_restored(rig: DrillHarness) -> str:
    n1, n2 = rig.start("admin", relayed=True)
    copy = copy_state_dir(n2, "before")
    n1.run("node", "evict", "n2")
    rig.replicas = [n1]
    restore_state_dir(n2, copy)
    rig.cluster.partition([n1], [n2])
    n2.start_agent()
    unaware = send_edit(n2, "POST", "/v1/config/wwids", {"wwid": LUN_A})
    rig.cluster.heal()
    wait_for_finding(n2, "retired")
    assert rig.edits.try_write(n2).status >= 400 and LUN_A not in config_sections(n1), "n2 still takes part"
    n2.stop(seconds=DRILL_WAIT_SECONDS)
    assert_refused(n2, "join", create_join_token(n1), naming="already set up")
    return f"an isolated write got {unaware.status} and did not spread; the node was then notified; join refused"


@drill(11, "edits that a retired member wrote before learning of its retirement are kept")
def retired_while_apart(rig: DrillHarness) -> str:
    n1, n2, n3 = rig.start("editor", "editor", relayed=True)
    rig.cluster.partition([n1], [n2, n3])
    n1.run("node", "retire", "n3")
    for _ in range(5):
        rig.edits.write(n3)
    until("its side has them", lambda: not rig.edits.missing([n2]))
    rig.replicas = [n1, n2]
    with rig.timed_recovery():
        rig.cluster.heal()
    return "its edits were relayed by the member on its side"


@drill(12, "two sides that retired each other learn of it, and can carry their edits over", long=True)
def both_retired(rig: DrillHarness) -> str:
    n1, n2 = rig.start("admin", relayed=True)
    rig.cluster.partition([n1], [n2])
    for node, other in ((n1, n2), (n2, n1)):
        node.run("node", "retire", other.name)
        rig.edits.write(node)
    rig.replicas = [n1]
    with rig.timed_recovery():
        rig.cluster.heal()
        wait_for_finding(n1, "split")
        wait_for_finding(n2, "split")
        assert rig.edits.missing([n1]), "an edit crossed the split automatically"
        file = rig.directory / "carried.cfg"
        file.write_text(n1.run("config", "export").stdout)
        file.write_text(n2.run("node", "split", str(file)).stdout)
        n1.run("config", "apply", str(file))
    return "both report split; node split and config apply brought everything to n1"


@drill(13, "an invalid join is rejected with the reason")
def bad_tokens(rig: DrillHarness) -> str:
    n1, n2, n3 = rig.start(spare=2)
    short, expiry = create_join_token(n1, ttl_seconds=1), time.time() + 2
    used, good = create_join_token(n1), create_join_token(n1)
    n2.run("join", "--manage", used)
    revoked = n1.ask("POST", "/v1/members/tokens", {}).json
    n1.run("token", "revoke", revoked["id"])
    mistyped = good[:40] + ("B" if good[40] == "A" else "A") + good[41:]
    until("the short token has run out", lambda: time.time() > expiry)
    for text, cause in (
        (used, "no uses left"),
        (short, "expired"),
        (revoked["token"], "revoked"),
        (good[:-20], "is missing"),
        (mistyped, "token"),
    ):
        assert_refused(n3, "join", text, naming=cause)
    assert_refused(n3, "join", good, "--name", "n2", naming="already registered")
    assert_refused(n2, "join", good, naming="already set up")
    assert len(n1.get("/v1/members")["members"]) == 2, "an invalid join succeeded"
    return "refused: used, expired, revoked, cut, mistyped, name taken, a member already"


@drill(15, "editors and observers cannot do what their role does not allow")
def beyond_role(rig: DrillHarness) -> str:
    n1, editor, observer = rig.start("editor", "observer")
    before = n1.get("/v1/dump")["state_hash"]
    level = n1.get("/v1/cluster/level")["level"]
    requests = (
        ("DELETE", "/v1/members/n1", None),
        ("DELETE", "/v1/members/n1?evict=true", None),
        ("POST", "/v1/members/tokens", {}),
        ("PUT", "/v1/cluster/level", {"level": level + 1}),
    )
    responses = [node.ask(*request) for node in (editor, observer) for request in requests] + [rig.edits.try_write(observer)]
    for response in responses:
        assert response.status == 403, response.body
    assert {node.get("/v1/dump")["state_hash"] for node in rig.replicas} == {before}, "something changed"
    return f"{len(responses)} times 403: retire, evict, token, level, an observer's edit"


@drill(43, "the only admin cannot leave; if it is lost, the others can vote for a new one")
def last_admin_leaves(rig: DrillHarness) -> str:
    n1, n2, n3, n4 = rig.start("editor", "editor", "observer")
    response = n1.ask("POST", "/v1/leave", {"wait_seconds": 10})
    assert response.json.get("code") == "last-admin", response.body
    n1.stop()
    rig.replicas = [n2, n3, n4]
    rig.edits.write(n2)
    rig.wait_converged()
    with rig.timed_recovery():
        file = rig.directory / "vote"
        file.write_text(n3.run("node", "vote", "n2").stdout)
        n2.run("node", "promote", str(file))
        create_join_token(n2)
    return "refused; after a vote n2 makes tokens"
