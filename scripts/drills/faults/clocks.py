"""Drills with incorrect wall clocks."""

import sys

from scripts.cluster.sample import LUN_A
from scripts.drills.acknowledged_edits import PATIENCE, edit
from scripts.drills.drill import drill
from scripts.drills.harness import Rig
from scripts.drills.waits import command, tells, token

HOW = "time.time is shifted inside the process"
DAY = 86_400


def _shifted(seconds: int) -> tuple[str, ...]:
    """Return a command prefix that runs a Python program with its wall clock shifted by `seconds`."""
    shift = f"import runpy, sys, time; right = time.time; time.time = lambda: right() + {seconds}"
    return (sys.executable, "-c", f"{shift}; del sys.argv[0]; runpy.run_path(sys.argv[0], run_name='__main__')")


@drill(14, "a token is valid regardless of clock skew, and join prints the cluster's name", how=HOW)
def token_and_clocks(rig: Rig) -> str:
    n1, n2, n3 = rig.start(spare=2)
    ahead = command(n2, "join", token(n1), prefix=_shifted(DAY))
    n1.stop(seconds=PATIENCE)
    n1.start_agent(prefix=_shifted(-DAY))
    for output in (ahead, command(n3, "join", token(n1))):
        assert n1.get("/v1/whoami")["cluster"] in output, output
    return "joined with the joiner a day ahead, and with the sponsor a day behind; the cluster was named"


@drill(33, "clocks that are 400 days off do not affect the order of edits", how=HOW)
def wrong_clocks(rig: Rig) -> str:
    n1, n2 = rig.start("editor")
    rig.ledger.write(n1, LUN_A)
    for days in (400, -400):
        n2.stop(seconds=PATIENCE)
        n2.start_agent(prefix=_shifted(days * DAY))
        for node in (n2, n1):
            rig.settle()
            options = {"comment": f"by {node.name} at {days}"}
            response = edit(node, "PATCH", f"/v1/config/wwids/{LUN_A}", {"set": options})
            assert response.status == 200, response.body
            rig.ledger.acknowledged[LUN_A] = options
        tells(n1, "clock-skew")
    return "the later edit won each time; clock-skew is reported"
