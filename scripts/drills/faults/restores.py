"""Drills with state directories that are emptied, outdated or used by two agents."""

import contextlib
import http.client
import socket

from scripts.cluster.sample import LUN_A, LUN_B
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS
from scripts.drills.drill import drill
from scripts.drills.files import copy_state_dir, restore_state_dir
from scripts.drills.harness import DrillHarness
from scripts.drills.waits import assert_refused, until, wait_for_maps


@drill(25, "a node with an empty state directory reports that it is not a member")
def state_emptied(rig: DrillHarness) -> str:
    n1, n2 = rig.start("editor")
    rig.edits.write(n2)
    rig.wait_converged()
    empty = rig.directory / "empty"
    empty.mkdir(0o700)
    restore_state_dir(n2, empty)
    rig.replicas = [n1]
    assert_refused(n2, "agent", naming="join")
    rig.edits.write(n1)
    return "the agent refuses to start and suggests join; the peer has its edit"


@drill(26, "a file copy taken during writes can be restored", long=True)
def backups(rig: DrillHarness) -> str:
    _, n2 = rig.start("editor")
    copies = []
    with rig.edits.writing(n2, pause=0.01):
        for number in range(5):
            copies.append(copy_state_dir(n2, f"copy-{number}"))
            rig.edits.wait_for_more(5)
    rig.wait_converged()
    for copy in rig.random.sample(copies, len(copies)):
        restore_state_dir(n2, copy)
        rig.recover(n2)
    return f"recovered from each of {len(copies)} copies"


@drill(27, "a host applies the changes made while its database was lost")
def database_lost(rig: DrillHarness) -> str:
    n1, n2 = rig.start("editor")
    n2.start_host()
    rig.edits.write(n1, LUN_A, alias="first")
    wait_for_maps(n2, "first")
    n2.stop(seconds=DRILL_WAIT_SECONDS)
    for path in (n2.directory / "state").glob("pathmesh.db*"):
        path.unlink()
    rig.edits.write(n1, LUN_B, alias="second")
    with rig.timed_recovery():
        n2.start_agent()
        wait_for_maps(n2, "first", "second")
    return "in sync with both maps, without intervention"


@drill(28, "a node with an old state directory recognises the newer files on its host")
def old_state(rig: DrillHarness) -> str:
    n1, n2 = rig.start("editor")
    n2.start_host()
    wait_for_maps(n2)
    copy = copy_state_dir(n2, "old")
    rig.edits.write(n1, LUN_A, alias="first")
    wait_for_maps(n2, "first")
    restore_state_dir(n2, copy)
    rig.edits.write(n1, LUN_B, alias="second")
    with rig.timed_recovery():
        n2.start_agent()
        wait_for_maps(n2, "first", "second")
    return "in sync with both maps, without intervention"


@drill(29, "a second agent or a busy mesh port prevents the start; a busy web port only disables the page")
def places_taken(rig: DrillHarness) -> str:
    [node] = rig.start(web=True)
    assert_refused(node, "agent", naming="another")
    node.stop(seconds=DRILL_WAIT_SECONDS)
    with socket.create_server(("127.0.0.1", node.ports[0])):
        assert_refused(node, "agent", naming="gossip.listen")
    with socket.create_server(("127.0.0.1", node.web_port)):
        node.start_agent()
        rig.edits.write(node)

    def page_answers() -> bool:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.web_port, timeout=DRILL_WAIT_SECONDS)) as page:
            page.request("GET", "/login")
            return page.getresponse().status == 200

    with rig.timed_recovery():
        until("the page is back", page_answers)
    return "both refused with the cause; the page recovered automatically"
