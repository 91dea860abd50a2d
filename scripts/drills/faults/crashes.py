"""Drills with agents that are killed, paused or offline."""

import os
import signal
import time

from scripts.cluster.nodes import together
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS
from scripts.drills.drill import drill
from scripts.drills.files import copy_state_dir, restore_state_dir
from scripts.drills.harness import DrillHarness
from scripts.drills.waits import pid, wait_for_node_state


@drill(1, "kill -9 under writers on three nodes loses nothing", long=True)
def random_kills(rig: DrillHarness) -> str:
    nodes = rig.start("editor", "editor")
    victims = rig.random.choices(nodes, k=21)
    for node in victims:
        with rig.edits.writing(*nodes, pause=0.01):
            rig.edits.wait_for_more(rig.random.randint(3, 15))
            node.stop("agent", signal.SIGKILL)
            rig.edits.wait_for_more(2)
        with rig.timed_recovery():
            node.start_agent()
    return f"one state after each of {len(victims)} kills"


@drill(
    2,
    "an edit is stored before it is acknowledged",
    how="no power is cut: files are copied under a frozen agent, so a missing fsync would not show",
    long=True,
)
def power_cut(rig: DrillHarness) -> str:
    n1, n2 = rig.start("editor")
    n1.stop(seconds=DRILL_WAIT_SECONDS)
    images = []
    with rig.edits.writing(n2, pause=0):
        for number in range(8):
            os.kill(pid(n2), signal.SIGCONT)
            rig.edits.wait_for_more(rig.random.randint(2, 8))
            os.kill(pid(n2), signal.SIGSTOP)
            os.waitpid(pid(n2), os.WUNTRACED)
            images.append((copy_state_dir(n2, f"image-{number}"), set(rig.edits.acknowledged)))
        n2.stop("agent", signal.SIGKILL)
    for image, acknowledged in images:
        restore_state_dir(n2, image)
        n2.start_agent()
        missing = acknowledged & rig.edits.missing([n2])
        assert not missing, f"{image.name} is missing {len(missing)} acknowledged edits"
    rig.recover(n1)
    return f"each of {len(images)} images contained every edit acknowledged by then, without help from a peer"


@drill(3, "killing all agents together loses nothing, and a single node can then write")
def all_killed(rig: DrillHarness) -> str:
    nodes = rig.start("editor", "editor")
    with rig.edits.writing(*nodes, pause=0.01):
        rig.edits.wait_for_more(45)
        for node in nodes:
            os.kill(pid(node), signal.SIGKILL)
    for node in nodes:
        node.stop(seconds=DRILL_WAIT_SECONDS)
    first, *others = rig.random.sample(nodes, len(nodes))
    first.start_agent()
    rig.wait_writable(first)
    with rig.timed_recovery():
        for node in others:
            node.start_agent(wait=False)
    return f"{first.name} started and wrote alone"


@drill(4, "an agent paused for 9 s or 30 s is shown as offline, and recovers", long=True)
def paused(rig: DrillHarness) -> str:
    n1, n2 = rig.start("editor")
    together(n1, n2)
    detection_times = []
    for seconds in (9, 30):
        started = time.monotonic()
        os.kill(pid(n2), signal.SIGSTOP)
        rig.edits.write(n1)
        wait_for_node_state(n1, n2, "offline")
        detection_times.append(time.monotonic() - started)
        time.sleep(max(0, seconds - detection_times[-1]))  # the length of the fault
        with rig.timed_recovery():
            os.kill(pid(n2), signal.SIGCONT)
            together(n1, n2)
    return f"offline after {detection_times[0]:.1f} s and {detection_times[1]:.1f} s"


@drill(8, "a node that was offline catches up", long=True)
def away(rig: DrillHarness) -> str:
    n1, n2, n3 = rig.start("editor", "editor")
    n3.stop(seconds=DRILL_WAIT_SECONDS)
    writers = [n1] * 150 + [n2] * 150
    for node in writers:
        rig.edits.write(node)
    rig.recover(n3)
    return f"it fetched {len(writers)} edits of two authors"
