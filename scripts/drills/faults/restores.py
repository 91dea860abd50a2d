"""Drills with state directories that are emptied, outdated or used by two agents."""

import contextlib
import http.client
import socket

from scripts.cluster.sample import LUN_A, LUN_B
from scripts.drills.acknowledged_edits import PATIENCE
from scripts.drills.drill import drill
from scripts.drills.files import back_up, put_back
from scripts.drills.harness import Rig
from scripts.drills.waits import has_maps, refused, until


@drill(25, "a node with an empty state directory reports that it is not a member")
def state_emptied(rig: Rig) -> str:
    n1, n2 = rig.start("editor")
    rig.ledger.write(n2)
    rig.settle()
    empty = rig.directory / "empty"
    empty.mkdir(0o700)
    put_back(n2, empty)
    rig.holders = [n1]
    refused(n2, "agent", naming="join")
    rig.ledger.write(n1)
    return "the agent refuses to start and suggests join; the peer has its edit"


@drill(26, "a file copy taken during writes can be restored", long=True)
def backups(rig: Rig) -> str:
    _, n2 = rig.start("editor")
    copies = []
    with rig.ledger.writing(n2, pause=0.01):
        for number in range(5):
            copies.append(back_up(n2, f"copy-{number}"))
            rig.ledger.grows(5)
    rig.settle()
    for copy in rig.chance.sample(copies, len(copies)):
        put_back(n2, copy)
        rig.bring_back(n2)
    return f"recovered from each of {len(copies)} copies"


@drill(27, "a host applies the changes made while its database was lost")
def database_lost(rig: Rig) -> str:
    n1, n2 = rig.start("editor")
    n2.start_host()
    rig.ledger.write(n1, LUN_A, alias="first")
    has_maps(n2, "first")
    n2.stop(seconds=PATIENCE)
    for path in (n2.directory / "state").glob("pathmesh.db*"):
        path.unlink()
    rig.ledger.write(n1, LUN_B, alias="second")
    with rig.healing():
        n2.start_agent()
        has_maps(n2, "first", "second")
    return "in sync with both maps, without intervention"


@drill(28, "a node with an old state directory recognises the newer files on its host")
def old_state(rig: Rig) -> str:
    n1, n2 = rig.start("editor")
    n2.start_host()
    has_maps(n2)
    copy = back_up(n2, "old")
    rig.ledger.write(n1, LUN_A, alias="first")
    has_maps(n2, "first")
    put_back(n2, copy)
    rig.ledger.write(n1, LUN_B, alias="second")
    with rig.healing():
        n2.start_agent()
        has_maps(n2, "first", "second")
    return "in sync with both maps, without intervention"


@drill(29, "a second agent or a busy mesh port prevents the start; a busy web port only disables the page")
def places_taken(rig: Rig) -> str:
    [node] = rig.start(web=True)
    refused(node, "agent", naming="another")
    node.stop(seconds=PATIENCE)
    with socket.create_server(("127.0.0.1", node.ports[0])):
        refused(node, "agent", naming="gossip.listen")
    with socket.create_server(("127.0.0.1", node.web_port)):
        node.start_agent()
        rig.ledger.write(node)

    def page_answers() -> bool:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.web_port, timeout=PATIENCE)) as page:
            page.request("GET", "/login")
            return page.getresponse().status == 200

    with rig.healing():
        until("the page is back", page_answers)
    return "both refused with the cause; the page recovered automatically"
