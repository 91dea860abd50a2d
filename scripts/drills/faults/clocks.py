"""Drills with incorrect wall clocks."""

import sys

from scripts.cluster.sample import LUN_A
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS, send_edit
from scripts.drills.drill import drill
from scripts.drills.harness import DrillHarness
from scripts.drills.waits import command, create_join_token, wait_for_finding

HOW = "time.time is shifted inside the process"
DAY = 86_400


def _shifted(seconds: int) -> tuple[str, ...]:
    """Return a command prefix that runs a Python program with its wall clock shifted by `seconds`."""
    shift = f"import runpy, sys, time; right = time.time; time.time = lambda: right() + {seconds}"
    return (sys.executable, "-c", f"{shift}; del sys.argv[0]; runpy.run_path(sys.argv[0], run_name='__main__')")


@drill(14, "a token is valid regardless of clock skew, and join prints the cluster's name", how=HOW)
def token_and_clocks(rig: DrillHarness) -> str:
    n1, n2, n3 = rig.start(spare=2)
    ahead = command(n2, "join", "--manage", create_join_token(n1), prefix=_shifted(DAY))
    n1.stop(seconds=DRILL_WAIT_SECONDS)
    n1.start_agent(prefix=_shifted(-DAY))
    for output in (ahead, command(n3, "join", "--manage", create_join_token(n1))):
        assert n1.get("/v1/whoami")["cluster"] in output, output
    return "joined with the joiner a day ahead, and with the sponsor a day behind; the cluster was named"


@drill(33, "clocks that are 400 days off do not affect the order of edits", how=HOW)
def wrong_clocks(rig: DrillHarness) -> str:
    n1, n2 = rig.start("editor")
    rig.edits.write(n1, LUN_A)
    for days in (400, -400):
        n2.stop(seconds=DRILL_WAIT_SECONDS)
        n2.start_agent(prefix=_shifted(days * DAY))
        for node in (n2, n1):
            rig.wait_converged()
            options = {"comment": f"by {node.name} at {days}"}
            response = send_edit(node, "PATCH", f"/v1/config/wwids/{LUN_A}", {"set": options})
            assert response.status == 200, response.body
            rig.edits.acknowledged[LUN_A] = options
        wait_for_finding(n1, "clock-skew")
    return "the later edit won each time; clock-skew is reported"
