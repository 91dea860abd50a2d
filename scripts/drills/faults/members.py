"""Drills with members that are removed or that exceed their permissions."""

import time

from scripts.cluster.sample import LUN_A
from scripts.drills.acknowledged_edits import PATIENCE, edit, sections
from scripts.drills.drill import drill
from scripts.drills.files import back_up, put_back
from scripts.drills.harness import Rig
from scripts.drills.waits import refused, tells, token, until


@drill(9, "an evicted member can neither write nor receive new edits")
def evicted(rig: Rig) -> str:
    n1, n2, n3 = rig.start("editor", "admin")
    rig.ledger.write(n3)
    rig.settle()
    n1.run("member", "evict", "n3")
    rig.holders = [n1, n2]
    rig.settle()
    tells(n3, "retired")
    rig.ledger.write(n2, LUN_A)
    rig.settle()
    response = rig.ledger.offer(n3)
    assert response.status >= 400 and LUN_A not in sections(n3), "n3 still takes part"
    return f"the node is notified, keeps its old state, and rejects writes with {response.json['code']}"


@drill(10, "an evicted node stays evicted after a restore", how="its edits while isolated must not spread, and are not counted", long=True)
def evicted_restored(rig: Rig) -> str:
    n1, n2 = rig.start("admin", relayed=True)
    copy = back_up(n2, "before")
    n1.run("member", "evict", "n2")
    rig.holders = [n1]
    put_back(n2, copy)
    rig.cluster.partition([n1], [n2])
    n2.start_agent()
    unaware = edit(n2, "POST", "/v1/config/wwids", {"wwid": LUN_A})
    rig.cluster.heal()
    tells(n2, "retired")
    assert rig.ledger.offer(n2).status >= 400 and LUN_A not in sections(n1), "n2 still takes part"
    n2.stop(seconds=PATIENCE)
    refused(n2, "join", token(n1), naming="set up before")
    return f"an isolated write got {unaware.status} and did not spread; the node was then notified; join refused"


@drill(11, "edits that a retired member wrote before learning of its retirement are kept")
def retired_while_apart(rig: Rig) -> str:
    n1, n2, n3 = rig.start("editor", "editor", relayed=True)
    rig.cluster.partition([n1], [n2, n3])
    n1.run("member", "retire", "n3")
    for _ in range(5):
        rig.ledger.write(n3)
    until("its side has them", lambda: not rig.ledger.missing([n2]))
    rig.holders = [n1, n2]
    with rig.healing():
        rig.cluster.heal()
    return "its edits were relayed by the member on its side"


@drill(12, "two sides that retired each other learn of it, and can carry their edits over", long=True)
def both_retired(rig: Rig) -> str:
    n1, n2 = rig.start("admin", relayed=True)
    rig.cluster.partition([n1], [n2])
    for node, other in ((n1, n2), (n2, n1)):
        node.run("member", "retire", other.name)
        rig.ledger.write(node)
    rig.holders = [n1]
    with rig.healing():
        rig.cluster.heal()
        tells(n1, "split")
        tells(n2, "split")
        assert rig.ledger.missing([n1]), "an edit crossed the split automatically"
        file = rig.directory / "carried.cfg"
        file.write_text(n1.run("config", "export").stdout)
        file.write_text(n2.run("member", "split", str(file)).stdout)
        n1.run("config", "apply", str(file))
    return "both report split; member split and config apply brought everything to n1"


@drill(13, "an invalid join is rejected with the reason")
def bad_tokens(rig: Rig) -> str:
    n1, n2, n3 = rig.start(spare=2)
    short, expiry = token(n1, ttl_seconds=1), time.time() + 2
    used, good = token(n1), token(n1)
    n2.run("join", used)
    revoked = n1.ask("POST", "/v1/members/tokens", {}).json
    n1.run("token", "revoke", revoked["id"])
    mistyped = good[:40] + ("B" if good[40] == "A" else "A") + good[41:]
    until("the short token has run out", lambda: time.time() > expiry)
    for text, cause in ((used, "used up"), (short, "expired"), (revoked["token"], "revoked"), (good[:-20], "cut off"), (mistyped, "token")):
        refused(n3, "join", text, naming=cause)
    refused(n3, "join", good, "--name", "n2", naming="registered already")
    refused(n2, "join", good, naming="set up before")
    assert len(n1.get("/v1/members")["members"]) == 2, "an invalid join succeeded"
    return "refused: used, expired, revoked, cut, mistyped, name taken, a member already"


@drill(15, "editors and observers cannot do what their role does not allow")
def beyond_role(rig: Rig) -> str:
    n1, editor, observer = rig.start("editor", "observer")
    before = n1.get("/v1/dump")["state_hash"]
    level = n1.get("/v1/cluster/level")["level"]
    requests = (
        ("DELETE", "/v1/members/n1", None),
        ("DELETE", "/v1/members/n1?evict=true", None),
        ("POST", "/v1/members/tokens", {}),
        ("PUT", "/v1/cluster/level", {"level": level + 1}),
    )
    responses = [node.ask(*request) for node in (editor, observer) for request in requests] + [rig.ledger.offer(observer)]
    for response in responses:
        assert response.status == 403, response.body
    assert {node.get("/v1/dump")["state_hash"] for node in rig.holders} == {before}, "something changed"
    return f"{len(responses)} times 403: retire, evict, token, level, an observer's edit"


@drill(43, "the only admin is warned when it leaves; the others report it, and can vote for a new one")
def last_admin_leaves(rig: Rig) -> str:
    n1, n2, n3, n4 = rig.start("editor", "editor", "observer")
    response = n1.ask("POST", "/v1/leave", {"wait_seconds": 10})
    assert "admin" in str(response.json.get("warnings")), response.body
    rig.holders = [n2, n3, n4]
    for node in rig.holders:
        tells(node, "no-admin")
    rig.ledger.write(n2)
    rig.settle()
    with rig.healing():
        file = rig.directory / "vote"
        file.write_text(n3.run("member", "vote", "n2").stdout)
        n2.run("member", "promote", str(file))
        token(n2)
    return "a warning; no-admin on all; after a vote n2 makes tokens"
