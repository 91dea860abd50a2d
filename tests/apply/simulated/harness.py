"""A simulated host in a temporary directory with a fake clock, controlled only through files and commands."""

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from apply.simulated.commands import execute_command
from apply.simulated.multipathd import SimulatedDaemon


class Host:
    """A simulated host with its configuration in `etc` and its LUNs in `lun_file`. Time advances only when `now` is increased."""

    def __init__(self, base: Path) -> None:
        self.etc = base / "etc"
        (self.etc / "conf.d").mkdir(parents=True)
        self.lun_file = base / "luns.toml"
        self.luns: list[dict[str, Any]] = []
        self.release = ""
        self.now = 1000.0
        self._daemon: SimulatedDaemon | None = None

    def start(self) -> "Host":
        self._daemon = SimulatedDaemon(self.etc, self.lun_file, lambda: self.now)
        return self

    def ask(self, command: str, *, root: bool = True) -> str:
        assert self._daemon
        return execute_command(self._daemon, command, root=root)

    def reconfigure(self) -> None:
        assert self._daemon
        assert self.ask("reconfigure") == "ok\n"
        self._daemon.configure()

    def write_luns(self, *luns: Mapping[str, Any]) -> None:
        self.luns = [dict(lun) for lun in luns]
        self.save_luns()

    def save_luns(self) -> None:
        lines = [f'release = "{self.release}"']
        for lun in self.luns:
            lines += ["[[lun]]", *(f"{k} = {_toml(v)}" for k, v in lun.items() if k != "path")]
            for path in lun.get("path", ()):
                lines += ["[[lun.path]]", *(f"{k} = {_toml(v)}" for k, v in path.items())]
        self.lun_file.write_text("\n".join(lines) + "\n")

    def path(self, dev: str) -> dict[str, Any]:
        return next(p for lun in self.luns for p in lun["path"] if p["dev"] == dev)

    def set_path(self, dev: str, **fields: Any) -> None:
        self.path(dev).update(fields)
        self.save_luns()

    def unplug(self, *devs: str) -> None:
        for lun in self.luns:
            lun["path"] = [p for p in lun["path"] if p["dev"] not in devs]
        self.save_luns()

    def conf(self, text: str, name: str = "conf.d/50.conf") -> None:
        (self.etc / name).write_text(text)

    def allow(self, wwids: Iterable[str]) -> None:
        (self.etc / "wwids").write_text("".join(f"/{w}/\n" for w in wwids))

    def wwids(self) -> str:
        return (self.etc / "wwids").read_text()

    def maps(self, form: str = "%n|%w|%d|%t|%N") -> list[str]:
        reply = self.ask(f'show maps raw format "{form}"')
        return [] if reply == "ok\n" else reply.splitlines()


def _toml(value: object) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    return str(value) if isinstance(value, int) else '"' + str(value).replace("\\", "\\\\").replace('"', '\\"') + '"'


def make_lun(wwid: str, first: str, second: str, number: int = 1, **fields: Any) -> dict[str, Any]:
    """Return a LUN with two paths on two adapters. `fields` override its attributes."""
    paths = [{"dev": dev, "hcil": f"{n}:0:0:{number}"} for n, dev in enumerate((first, second))]
    base = {"wwid": wwid, "vendor": "LAB", "product": "SAN", "rev": "1.0", "size_bytes": 64 << 20, "serial": f"LABSERIAL{number:04}"}
    return {**base, **fields, "path": paths}
