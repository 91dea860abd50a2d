"""A caveat is worded for `ok-to-stop`, for a command that already waits, and for any other command."""

import pytest

from agent.cluster.san.caveats import WAIT, Retry, caveat

COMMAND = ["pathmesh", "san", "ok-to-stop", "C 0"]
WHOLE = "pathmesh san ok-to-stop 'C 0'"


@pytest.mark.parametrize(
    ("step", "usual", "waiting", "whole"),
    [
        (WAIT, ". Add `--wait`", "", f"Run `{WHOLE} --wait`"),
        (WAIT._replace(after=", or look"), ". Add `--wait`, or look", ". Wait, or look", f"Run `{WHOLE} --wait`, or look"),
        (WAIT._replace(before="Fix it, and "), ". Fix it, and add `--wait`", ". Fix it, and wait", f"Fix it, and run `{WHOLE} --wait`"),
        (Retry(("--ignore-node", "n2")), ". Add `--ignore-node n2`", ". Add `--ignore-node n2`", f"Run `{WHOLE} --ignore-node n2`"),
        ("Add `--wait`", ". Add `--wait`", ". Add `--wait`", "Add `--wait`"),
    ],
)
def test_the_type_of_a_step_decides_its_forms(step, usual, waiting, whole):
    item = caveat("unsettled", "it is new", step, "Then look")
    assert (item.text(), item.text(is_waiting=True)) == (f"it is new{usual}. Then look", f"it is new{waiting}. Then look")
    assert item.step_texts(COMMAND) == [whole, "Then look"]


def test_a_name_is_never_read_as_a_template():
    item = caveat("maintenance", "{part} is in maintenance", part="{luns}").after("{luns} waits, because", luns="LUN {a}")
    assert item.why == "LUN {a} waits, because {luns} is in maintenance"


def test_a_host_command_names_the_node_that_the_caveat_is_about():
    item = caveat("report-incomplete", "it hangs", "Run `multipathd show maps` <place:on that node>", WAIT)._replace(nodes=("n2",))
    steps = [(step.text, step.nodes) for step in item.advice(COMMAND).steps]
    assert steps == [("Run `multipathd show maps` (on n2)", ("n2",)), (f"Run `{WHOLE} --wait`", ())]
