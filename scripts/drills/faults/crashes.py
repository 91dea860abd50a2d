"""Drills with agents that are killed, paused or offline."""

import os
import signal
import time

from scripts.cluster.nodes import together
from scripts.drills.acknowledged_edits import PATIENCE
from scripts.drills.drill import drill
from scripts.drills.files import back_up, put_back
from scripts.drills.harness import Rig
from scripts.drills.waits import pid, sees


@drill(1, "kill -9 under writers on three nodes loses nothing", long=True)
def random_kills(rig: Rig) -> str:
    nodes = rig.start("editor", "editor")
    victims = rig.chance.choices(nodes, k=21)
    for node in victims:
        with rig.ledger.writing(*nodes, pause=0.01):
            rig.ledger.grows(rig.chance.randint(3, 15))
            node.stop("agent", signal.SIGKILL)
            rig.ledger.grows(2)
        with rig.healing():
            node.start_agent()
    return f"one state after each of {len(victims)} kills"


@drill(
    2,
    "an edit is stored before it is acknowledged",
    how="no power is cut: files are copied under a frozen agent, so a missing fsync would not show",
    long=True,
)
def power_cut(rig: Rig) -> str:
    n1, n2 = rig.start("editor")
    n1.stop(seconds=PATIENCE)
    images = []
    with rig.ledger.writing(n2, pause=0):
        for number in range(8):
            os.kill(pid(n2), signal.SIGCONT)
            rig.ledger.grows(rig.chance.randint(2, 8))
            os.kill(pid(n2), signal.SIGSTOP)
            os.waitpid(pid(n2), os.WUNTRACED)
            images.append((back_up(n2, f"image-{number}"), set(rig.ledger.acknowledged)))
        n2.stop("agent", signal.SIGKILL)
    for image, acknowledged in images:
        put_back(n2, image)
        n2.start_agent()
        missing = acknowledged & rig.ledger.missing([n2])
        assert not missing, f"{image.name} is missing {len(missing)} acknowledged edits"
    rig.bring_back(n1)
    return f"each of {len(images)} images contained every edit acknowledged by then, without help from a peer"


@drill(3, "killing all agents together loses nothing, and a single node can then write")
def all_killed(rig: Rig) -> str:
    nodes = rig.start("editor", "editor")
    with rig.ledger.writing(*nodes, pause=0.01):
        rig.ledger.grows(45)
        for node in nodes:
            os.kill(pid(node), signal.SIGKILL)
    for node in nodes:
        node.stop(seconds=PATIENCE)
    first, *others = rig.chance.sample(nodes, len(nodes))
    first.start_agent()
    rig.writes_again(first)
    with rig.healing():
        for node in others:
            node.start_agent(wait=False)
    return f"{first.name} started and wrote alone"


@drill(4, "an agent paused for 9 s or 30 s is shown as offline, and recovers", long=True)
def paused(rig: Rig) -> str:
    n1, n2 = rig.start("editor")
    together(n1, n2)
    detection_times = []
    for seconds in (9, 30):
        started = time.monotonic()
        os.kill(pid(n2), signal.SIGSTOP)
        rig.ledger.write(n1)
        sees(n1, n2, "offline")
        detection_times.append(time.monotonic() - started)
        time.sleep(max(0, seconds - detection_times[-1]))  # the length of the fault
        with rig.healing():
            os.kill(pid(n2), signal.SIGCONT)
            together(n1, n2)
    return f"offline after {detection_times[0]:.1f} s and {detection_times[1]:.1f} s"


@drill(8, "a node that was offline catches up", long=True)
def away(rig: Rig) -> str:
    n1, n2, n3 = rig.start("editor", "editor")
    n3.stop(seconds=PATIENCE)
    writers = [n1] * 150 + [n2] * 150
    for node in writers:
        rig.ledger.write(node)
    rig.bring_back(n3)
    return f"it fetched {len(writers)} edits of two authors"
