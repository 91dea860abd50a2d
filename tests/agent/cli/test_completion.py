"""Shell completion."""

import subprocess
from pathlib import Path
from typing import Any

import pytest

from scripts.cluster.patience import patient
from tests.support.command_line import completions

LUN_A = "3624a9370e92ace0b12e941bf000cb4d5"
LUN_B = "360014050000000100004000800000000"


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("stat", "status"),
        ("lun ls --wa", "--watch"),
        ("lun ls --state deg", "degraded"),
        ("lun show ", "pool"),
        ("lun rm pool 36", LUN_A),
        ("lun add ", LUN_B),
        ("lun resize ", "pool"),
        ("lun retire pool --ignore-node ", "n1 n2"),
        ("lun rescan --node ", "n1 n2"),
        ("status --node ", "n1 n2"),
        ("node maintenance ", "n1 n2"),
        ("node maintenance ", "n1 n2"),
        ("node maps ", "n1 n2"),
        ("node re", "reach retire revoked"),
        ("cluster f", "force-new"),
        ("metr", "metrics"),
        ("--help-", "--help-all"),
        ("explain path-l", "path-left-out path-lost"),
        ("init --name ", ""),
        ("storage status ", "san-lvm tgt"),
        ("storage add l", "lvm"),
        ("storage add lvm x vg", "vgname="),
        ("defaults set poll", "polling-interval="),
        ("lun set pool poll", ""),
        ("lun set pool no_path_retry=q", "no_path_retry=queue"),
        ("lun set pool no-path-retry = q", "queue"),
        ("lun set pool nodes =", "n1 n2"),
        ("lun set pool nodes = n1,", "n1,n2"),
        ("lun set pool nodes = n1 ali", "alias="),
        (f"lun unset {LUN_A} ", "alias"),
        ("config apply sa", "file,sa"),
    ],
)
def test_completions_are_offered(run: Any, fake_agent: Any, line: str, words: str) -> None:
    fake_agent.document = {f"wwid/{LUN_A}": {"alias": "pool"}, "wwid/odd;name": {}}
    assert completions(run, line) == words.split()
    assert fake_agent.writes() == []


def test_without_an_agent_options_are_completed_silently(run: Any, tmp_path: Path) -> None:
    assert completions(run, f"--socket {tmp_path}/none status --node ") == []
    assert completions(run, f"--socket {tmp_path}/none lun set x ali") == ["alias="]


@pytest.mark.parametrize(("shell", "part"), [("bash", "nospace"), ("zsh", '-S ""'), ("fish", "fish_complete")])
def test_a_script_is_printed_with_status_0(run: Any, shell: str, part: str) -> None:
    result = run(env={"_PATHMESH_COMPLETE": f"{shell}_source"})
    assert result.exit_code == 0 and part in result.stdout
    if shell == "bash":
        subprocess.run(["bash", "-n"], input=result.stdout, text=True, check=True, timeout=patient(30))


@pytest.mark.parametrize("instruction", ["csh_source", "bash_complete"])
def test_an_invalid_completion_instruction_is_refused(run: Any, instruction: str) -> None:
    result = run(env={"_PATHMESH_COMPLETE": instruction})
    assert result.exit_code == 1 and "bash_source" in result.stderr


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("san ok-to-stop ", "CT0 n1/eth1 n2/eth1"),
        ("san ok-to-stop --after C", "CT0"),
        ("san label ", "n1/eth1 n2/eth1"),
        ("guest show ", "102 db1 web"),
        ("incidents show ", "0a1b2c3d"),
        ("incidents --guest d", "db1"),
        ("events --part C", "CT0"),
        ("config revert ", "01234567:8"),
    ],
)
def test_parts_guests_and_ids_are_offered(run: Any, fake_agent: Any, line: str, words: str) -> None:
    ports = [{"id": f"{node}/eth1", "name": "eth1", "kind": "host-port"} for node in ("n1", "n2")]
    fake_agent.answers |= {
        "/v1/san": {"parts": [{"id": "controller:CT0", "name": "CT0", "kind": "controller"}, *ports]},
        "/v1/guests": {"guests": [{"id": 102, "name": "db1"}, {"id": None, "name": "web"}]},
        "/v1/history": {"edits": [{"edit": "0123456789abcdef:8"}]},
        "/v1/incidents": {"incidents": [{"id": "0a1b2c3d"}]},
    }
    assert completions(run, line) == words.split()
