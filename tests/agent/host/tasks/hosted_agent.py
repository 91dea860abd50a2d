"""A complete agent that runs tasks on a simulated host with three LUNs."""

from pathlib import Path
from typing import Any

from scripts.cluster.nodes import wait_for

DATA, OTHER, SPARE = (f"36001405000000010000400080000000{digit}" for digit in "012")
SIZE = 64 << 20


def lun_file(data: str = "", first_path: str = "") -> str:
    """Return a LUN file with three LUNs. The arguments are added to the first LUN and to its first path."""
    text = ""
    for wwid, devices in ((DATA, "ab"), (OTHER, "cd"), (SPARE, "ef")):
        text += f'[[lun]]\nwwid = "{wwid}"\nvendor = "LAB"\nproduct = "SAN"\nsize_bytes = {SIZE}\n{data if wwid == DATA else ""}\n'
        text += "".join(f'[[lun.path]]\ndev = "sd{letter}"\n{first_path if letter == "a" else ""}\n' for letter in devices)
    return text


class HostedAgent:
    def __init__(self, node: Any) -> None:
        self.node = node
        self.etc: Path = node.settings.multipath.etc_dir

    def set_luns(self, data: str = "", first_path: str = "") -> None:
        file = self.etc.with_name("luns.toml")
        file.with_suffix(".new").write_text(lun_file(data, first_path))
        file.with_suffix(".new").replace(file)

    def add(self, wwid: str, **options: str) -> None:
        options = {name.replace("_", "-"): value for name, value in options.items()}
        answer = self.node.write("POST", "/v1/config/wwids", {"wwid": wwid, "options": options})
        assert answer.status == 200, answer

    def start(self, operation: str, **body: Any) -> str:
        answer = self.node.ask("POST", f"/v1/tasks/{operation}", body)
        assert answer.status == 200, answer
        return str(answer.json["task"]["id"])

    def wait_until(self, task_id: str, state: str) -> dict[str, Any]:
        def part() -> dict[str, Any]:
            return dict(self.node.get(f"/v1/tasks/{task_id}")["nodes"][0])

        wait_for(f"the task is {state}", lambda: part()["state"] in (state, "done", "failed", "skipped"))
        assert part()["state"] == state, part()
        return part()

    def maps(self) -> dict[str, str]:
        """Return the size and the queueing of each map, by name."""
        return dict(line.split(" ", 1) for line in self.node.ask_host('show maps raw format "%n %S %Q"').splitlines() if " " in line)

    def managed_text(self) -> str:
        lines = [line for line in (self.etc / "wwids").read_text().splitlines() if line.startswith("/")]
        return "\n".join([*lines, *(file.read_text() for file in (self.etc / "conf.d").iterdir())])

    def settle(self) -> None:
        wait_for("the apply is done", lambda: self.node.applied() and not self.node.apply()["errors"])

    def problems(self) -> list[str]:
        return [finding["code"] for finding in self.node.get("/v1/status")["findings"] if finding["severity"] != "info"]
