"""The task commands against an agent whose host does nothing. The tests supply the inspections and the progress."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

import pytest

from agent.base.statedir.bootstrap import init_cluster
from apply.cells.tasks import TASK_PROGRESS, DiskUsers, FoundLun, LunInspection, TaskProgress
from store.health.cells import MULTIPATH_MAP, Cell
from store.replica import feature_level
from tests.support.command_line import completions
from tests.support.nodes import LiveNode, make_settings, plant

A, NEW = "3624a9370e92ace0b12e941bf000cb4d5", "3624a9370e92ace0b12e941bf000cb4d6"
FREE = {"complete": True, "lvm_known": True, "map_name": "pool", "devices": ["sdb", "sdc"], "disk_users": DiskUsers(known=True)}


class Agent:
    """The agent n1 with the LUN `pool`. n2 is a member that never answers."""

    def __init__(self, node: Any, run: Any, monkeypatch: pytest.MonkeyPatch) -> None:
        self.node, self.run, self._monkeypatch = node, run, monkeypatch
        self.inspections: list[dict[str, Any]] = [{}]
        """The facts of the next inspections. The last one is repeated."""
        monkeypatch.setattr(node.node.host.tasks, "inspect_everywhere", self._inspect)

    async def _inspect(self, _wwid: str, _seconds: float) -> Mapping[str, LunInspection | str]:
        facts = self.inspections.pop(0) if len(self.inspections) > 1 else self.inspections[0]
        return {"n1": LunInspection(**FREE | facts), "n2": "it is unreachable"}

    def __call__(self, line: str, input: str | None = None) -> Any:
        return self.run("--socket", str(self.node.settings.api.socket), *line.split(), input=input)

    def tasks(self) -> list[dict[str, Any]]:
        return list(self.node.get("/v1/tasks")["tasks"])

    def ends_as(self, state: str | None, **progress: Any) -> None:
        """Make n1 report this result as soon as a command begins to wait. None presses Ctrl-C instead."""

        def update(_display: object, task: Mapping[str, Any]) -> None:
            if state is None:
                raise KeyboardInterrupt
            self.node.observe(Cell(TASK_PROGRESS, task["id"], state, (), TaskProgress(**progress).to_plain()))

        self._monkeypatch.setattr("agent.cli.commands.tasks.follow._ChangeLog.update", update)


@pytest.fixture
def agent(tmp_path: Any, run: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Agent]:
    settings = make_settings(tmp_path / "n1")
    init_cluster(settings, "n1", "san")
    plant(settings, {"n2": {f"wwid/{A}": {"alias": "pool"}}})
    monkeypatch.setattr("agent.api.startup_gate.MAX_CATCH_UP_SECONDS", 0)
    monkeypatch.setattr("agent.cli.commands.tasks.follow.GRACE_SECONDS", 0.01)
    with LiveNode(settings) as node:
        node.observe()
        yield Agent(node, run, monkeypatch)


def printed_json(result: Any) -> Any:
    return json.loads(result.stdout)


def test_no_retirement_is_created_without_every_confirmation(agent: Agent, monkeypatch: pytest.MonkeyPatch) -> None:
    retire, clock = "lun retire pool --ignore-node n2 --no-wait", agent.node.get("/v1/dump")["clock"]
    agent.inspections = [{"inactive_volumes": ["vg/vm-100"]}]
    for line, status, text in (
        ("lun retire pool --yes --with-volumes", 1, " --ignore-node n2`"),
        (f"{retire} --dry-run", 0, "vg/vm-100"),
        (f"{retire} --yes", 1, "add --with-volumes"),
        (f"{retire} --with-volumes", 1, "Add --yes"),
        (f"{retire} --yes --dead", 1, "add --lose-queued-writes"),
        (f"{retire} --yes --lose-queued-writes", 2, "requires --dead"),
        (f"{retire} --yes --wait 5", 2, "cannot be combined"),
    ):
        result = agent(line)
        assert result.exit_code == status and text in result.stdout + result.stderr, (line, result.stderr)
    monkeypatch.setattr("agent.cli.commands.tasks.operations.is_interactive", lambda: True)
    for answers in ("n\n", "y\nn\n", "\n\n"):
        assert agent(retire, answers).exit_code == 130
    agent.inspections.append({"inactive_volumes": ["vg/vm-100", "vg/vm-101"]})
    assert "inactive logical volumes: vg/vm-101" in agent(retire, "y\ny\n").stderr
    assert agent.node.get("/v1/dump")["clock"] == clock
    assert agent(retire, "y\ny\n").exit_code == 0 and len(agent.tasks()) == 1


def test_a_retirement_with_an_ignored_node_succeeds_without_advising_to_unmap(agent: Agent) -> None:
    agent.ends_as("done")
    result = agent("lun retire pool --ignore-node n2 --yes --reason sold")
    assert result.exit_code == 0 and "Not done on n2: the node is unreachable. Do not unmap the LUN yet." in result.stdout
    (task,) = agent.tasks()
    assert agent.node.get("/v1/config/wwids")["wwids"] == [] and agent.node.get("/v1/dump?sections=tasks") == {"tasks": [task]}
    assert f"{task['id']}\tretire\t{A}\twaiting\t1/2\t" in agent("task ls -o tsv").stdout
    assert "@n1" in agent("task ls").stdout and "@n1" not in agent("task ls -o tsv").stdout, "scripts read the node alone"
    assert printed_json(agent(f"task show {task['id'][:4]} --json")) == task and task["reason"] == "sold"
    assert "would be cancelled" in agent(f"task cancel {task['id']} --dry-run").stderr and agent.tasks() == [task]
    assert f"`pathmesh lun add {A}`" in agent(f"task cancel {task['id']}").stderr and agent.tasks()[0]["state"] == "cancelled"
    repeated = agent(f"task cancel {task['id']}").stderr
    assert "nothing to change" in repeated and "the cancellation has not reached n2, where" in repeated
    assert [agent(f"task show {text}").exit_code for text in ("zz", "a/b")] == [1, 2]


def test_the_result_of_a_scan_and_what_is_left_to_do(agent: Agent) -> None:
    agent.ends_as("done", found=[FoundLun(NEW, 2, 2**30, "PURE", "FlashArray", new=True)])
    result = agent("lun rescan --node n1")
    assert result.exit_code == 0 and f"{NEW}  PURE FlashArray  1 GiB  n1:2            new" in result.stdout
    agent.ends_as("manual", commands=["echo scan"])
    result = agent("lun rescan --node n1")
    assert result.exit_code == 1 and "Run these commands on n1:\n  echo scan\n" in result.stdout
    agent.ends_as("done")
    result = agent("lun rescan --json")
    assert result.exit_code == 1 and [node["state"] for node in printed_json(result)["task"]["nodes"]] == ["done", "unknown"]


def test_ctrl_c_leaves_the_task_running(agent: Agent) -> None:
    agent.node.observe(Cell(MULTIPATH_MAP, A, "healthy"))
    assert "Run pvresize" in agent("lun resize pool --pvresize --dry-run").stdout and agent.tasks() == []
    agent.ends_as(None)
    result = agent("lun resize pool")
    (task,) = agent.tasks()
    assert result.exit_code == 130 and f"Task {task['id']} continues" in result.stderr and task["state"] == "running"
    assert completions(agent.run, f"--socket {agent.node.settings.api.socket} task cancel ") == [task["id"]]
    again = agent("lun resize pool")
    assert again.exit_code == 1 and f"`pathmesh task cancel {task['id']}`" in again.stderr


def test_a_resize_ignores_a_node_only_for_pvresize(agent: Agent) -> None:
    agent.node.observe(Cell(MULTIPATH_MAP, A, "healthy"))
    assert agent("lun resize pool --ignore-node n2").exit_code == 2
    assert agent.node.ask("POST", "/v1/tasks/resize", {"lun": "pool", "ignore_nodes": ["n2"]}).status == 400
    task = printed_json(agent("lun resize pool --pvresize --ignore-node n2 --no-wait --json"))["task"]
    assert [node["ignored"] for node in task["nodes"]] == [False, True]


def test_a_low_feature_level_is_refused_before_any_inspection(agent: Agent, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.edits.decision._PREFIX_LEVELS", {"task/": feature_level.MAX_LEVEL + 1})
    agent.inspections = [{}, {}]
    for line in ("lun rescan", "lun resize pool", "lun retire pool --yes"):
        assert "requires level" in agent(line).stderr
    assert len(agent.inspections) == 2
