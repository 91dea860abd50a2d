"""The fixed sequences of `tests/agent/sequences`. Their agents have no command line, so the answers are the API's documents."""

from collections.abc import Sequence
from functools import partial
from inspect import signature
from typing import Any

from scripts.comparison.helpers import MissingHelper, helper
from scripts.comparison.recording import Recorder
from scripts.comparison.scenarios.scenario import Scenario

_DOCUMENTS = ("status_json", "problems", "check_json", "doctor_report", "headlines", "audit", "lun_show", "ok_to_stop", "problem_metrics")
"""Fields of the helper's `Answers`."""

_GROUPS = {
    "flapping": ("A path flaps, and then is the last one.", ["flapping_then_last_path"]),
    "disks": (
        "A LUN shrinks, or becomes another disk.",
        ["shrunk_then_reboot", "shrunk_then_accepted_then_shrunk_again", "disk_confirmed_then_another_serial_number"],
    ),
    "phases": (
        "Paths are blocked, vanish and return, across restarts.",
        ["the_other_ports_are_blocked_then_fail", "paths_arrive_across_a_restart_and_stay_outside", "some_paths_of_a_dead_lun_return"],
    ),
    "tasks": (
        "Tasks wait, and accepted faults spread.",
        ["failed_port_then_dead_lun_is_retired", "resize_waits_for_a_lost_path", "failing_io_is_accepted_then_spreads"],
    ),
}


def play(names: Sequence[str], recorder: Recorder) -> None:
    """Play the sequences with these names. Each is a step, with an answer for each time that the helper asks an agent."""
    known = {sequence.__name__: sequence for sequence in helper("SCENARIOS")}
    for name in names:
        if name not in known:
            raise MissingHelper(f"the tests have no sequence {name}")
        _play_one(name, known[name], recorder)


def _play_one(name: str, sequence: Any, recorder: Recorder) -> None:
    machine = helper("Sequences")
    # In earlier commits, the caller supplies the factory of edits.
    steps = machine(helper("Scribe")) if "scribe" in signature(machine).parameters else machine()
    ask, count = steps._ask, 0

    def ask_and_record(node: str) -> Any:
        nonlocal count
        answers, count = ask(node), count + 1
        recorder.begin(f"{name} {count}")
        for document in _DOCUMENTS:
            recorder.document(document, getattr(answers, document))
        return answers

    steps._ask = ask_and_record
    try:
        sequence(steps)
    finally:
        steps.teardown()
    assert count, "the helper has asked no agent"
    recorder.document("alerts", steps.cluster.inbox)


SCENARIOS = [Scenario(f"sequence-{name}", description, partial(play, names)) for name, (description, names) in _GROUPS.items()]
