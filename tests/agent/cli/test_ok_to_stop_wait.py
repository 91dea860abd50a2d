"""`san ok-to-stop --wait` and `--after`, against a scripted agent and a fake clock."""

from pathlib import Path
from typing import Any

import pytest

from agent.cli.commands.san.array_check import run_check
from agent.cli.commands.san.stop_wait import StopInquiry, waiting_reasons
from agent.cli.errors import AgentUnreachable
from scripts.cluster.nodes import wait_for


def reply(answer: str = "yes", **links: str) -> dict[str, Any]:
    """Return an answer. Each letter in `up`, `down`, `unknown` and `unsettled` is a link of the part after which to wait."""
    after = {f"links_{state}": list(links.get(state, "")) for state in ("up", "down", "unknown", "unsettled")}
    return {
        "answer": answer,
        "reasons": [] if answer == "yes" else ["a reason"],
        "causes": [] if answer == "yes" else [{"while_waiting": "a reason"}],
        **({"after": {"name": "C0", "ports_move": False, "link_names": {}, **after}} if links else {}),
    }


def wait(*seconds: Any, confirmed: Any = None, check: Any = None) -> tuple[dict[str, Any], int, list[str]]:
    """Wait on an agent that gives one reply in each second. Return the result, the time taken and the progress."""
    now, progress = [0], list[str]()

    def ask(query: Any) -> dict[str, Any]:
        confirm, returned = "confirm" in query, "returned" in query
        body = confirmed if confirm and confirmed else seconds[min(now[0], len(seconds) - 1)]
        if isinstance(body, Exception):
            raise body
        return {**body, "confirmed": confirm, "returned": returned}

    result = StopInquiry(ask, check and (lambda: check(now)), lambda: now[0]).wait(
        progress.append, 9, lambda _: now.__setitem__(0, now[0] + 1)
    )
    return result, now[0], [line.partition(": ")[2] for line in progress if line.startswith("waiting")]


def test_the_wait_ends_with_a_confirmed_yes_and_survives_a_restart_of_the_agent() -> None:
    result, taken, progress = wait(reply("no"), reply("unknown"), AgentUnreachable("no agent"), reply())
    assert (result["answer"], result["confirmed"], taken, progress) == ("yes", True, 3, ["a reason", "no agent"])


def test_a_yes_that_a_new_poll_refutes_does_not_end_the_wait() -> None:
    result, taken, _ = wait(reply(), confirmed=reply("no"))
    assert (result["answer"], result["timed_out"], taken) == ("no", True, 9)


def test_a_waiting_command_shows_the_reason_that_is_worded_for_it() -> None:
    unknown = reply("unknown") | {"reasons": ["a path is new. Add `--wait`"]}
    assert wait(unknown | {"causes": [{"while_waiting": "a path is new"}]}, reply())[2] == ["a path is new"]


def test_the_reason_of_the_gate_precedes_those_of_the_agent() -> None:
    refused = reply("no", up="ab") | {"causes": [{"while_waiting": "a last path"}]}
    assert waiting_reasons(wait(refused)[0]) == ["C0 has not gone down yet", "a last path"]


def test_an_error_at_the_start_is_raised() -> None:
    with pytest.raises(AgentUnreachable):
        wait(AgentUnreachable("no agent"))


def test_the_part_must_go_down_return_and_settle() -> None:
    steps = [reply(up="ab"), reply(down="ab"), reply(up="a", down="b"), reply(up="ab", unsettled="b"), reply(up="ab")]
    result, taken, progress = wait(*steps)
    assert (result["answer"], result["returned"], taken) == ("yes", True, 4)
    assert progress == [
        "C0 has not gone down yet",
        "C0 is down",
        "C0 is back on 1 of 2 links (down: b)",
        "C0 is back, and its paths are settling",
    ]


@pytest.mark.parametrize("between", [reply(up="ab"), reply(up="a", down="b"), reply(unknown="ab"), reply(down="a", unknown="b")])
def test_without_a_complete_outage_the_answer_is_never_yes(between: Any) -> None:
    result, _, _ = wait(reply(up="ab"), between, reply(up="ab"))
    assert (result["answer"], result["reasons"]) == ("unknown", ["C0 has not gone down yet"])


def test_a_link_that_was_dead_before_need_not_return() -> None:
    assert wait(reply(up="a", down="b"), reply(down="ab"), reply(up="a", down="b"))[0]["answer"] == "yes"
    assert wait(reply(down="ab"), reply(up="a", down="b"))[0]["answer"] == "unknown"


def test_a_second_outage_closes_the_gate_again() -> None:
    result, _, _ = wait(reply(down="a"), reply("no", up="a"), reply(down="a"))
    assert (result["answer"], result["reasons"]) == ("unknown", ["C0 is down"])


def moving(maintenance, **links):
    """Return an answer about a controller whose ports move to its partner."""
    body = reply(**links)
    body["after"] |= {"id": "controller:C0", "ports_move": True, "maintenance": maintenance}
    return body


@pytest.mark.parametrize("maintenance", ["off", "expired"])
def test_without_a_maintenance_or_a_check_moving_ports_give_no_answer(maintenance):
    result, taken, _ = wait(moving(maintenance, up="a"))
    assert (result["answer"], taken) == ("unknown", 0)
    assert "--check" in result["message"] and "pathmesh san maintenance controller:C0 on" in result["message"]


@pytest.mark.parametrize(("end", "answer"), [("on", "unknown"), ("expired", "unknown"), ("off", "yes")])
def test_only_an_admin_shows_that_a_controller_with_moving_ports_is_back(end, answer):
    assert wait(moving("on", up="a"), moving("on", down="a"), moving("on", up="a"), moving(end, up="a"))[0]["answer"] == answer


def test_a_maintenance_that_ended_before_the_outage_does_not_count():
    assert wait(moving("on", up="a"), moving("off", down="a"), moving("off", up="a"))[0]["answer"] == "unknown"
    second_outage = [moving("on", down="a"), moving("off", up="a", unsettled="a"), moving("off", down="a"), moving("off", up="a")]
    assert wait(*second_outage)[0]["answer"] == "unknown"


@pytest.mark.parametrize(("failure", "answer"), [("", "yes"), ("in takeover", "unknown")])
def test_the_check_runs_only_after_the_paths_have_returned(failure, answer):
    times = []
    steps = [moving("off", up="a"), moving("off", down="a"), moving("off", up="a")]
    result, _, _ = wait(*steps, check=lambda now: times.append(now[0]) or failure)
    assert (result["answer"], result["check"], times) == (answer, "failed" if failure else "passed", [2])


def test_a_path_that_fails_during_the_check_prevents_the_yes():
    assert wait(reply(), reply("no"), check=lambda now: now.__setitem__(0, 1) or "")[0]["answer"] == "no"


def test_the_result_of_a_check():
    assert run_check("echo fine", 30) == ""
    assert "exit status 3 (in takeover)" in run_check("echo first; echo in takeover >&2; exit 3", 30)


def test_a_check_that_hangs_is_ended_with_its_children(tmp_path):
    assert "did not finish within 1 s" in run_check(f"sleep 600 & echo $! > {tmp_path}/pid; wait", 1)
    program = Path(f"/proc/{int((tmp_path / 'pid').read_text())}/exe")
    wait_for("the child has ended", lambda: not program.exists(), 10)


def test_the_progress_names_only_the_links_that_it_waits_for() -> None:
    partly_back = reply(up="a", down="bd", unknown="c")
    partly_back["after"]["link_names"] = {"b": "n2/hba0>CT0.FC0"}
    _, _, progress = wait(reply(up="abc", down="d"), reply(down="abcd"), partly_back)
    assert progress[-1] == "C0 is back on 1 of 3 links (down: n2/hba0>CT0.FC0; unknown: c)"
