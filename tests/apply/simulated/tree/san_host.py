"""One host of a simulated SAN with its tree, without a server."""

from pathlib import Path

from agent.demo.san import SimulatedSan
from apply.simulated.commands import execute_command
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.tree.host import HostTree


class SanHost:
    """The node n1 with two LUNs. `dev` is the first LUN's path to the first `controller`."""

    def __init__(self, directory: Path, setup: str) -> None:
        self.san = SimulatedSan(directory, 1, 2, setup=setup)
        self.etc, self.file, self.root = directory / "n1/etc", directory / "n1/luns.toml", directory / "n1/host"
        self.sysfs = self.root / "sys"
        self.controller, self.dev = self.san.wiring.controllers[0], "sda"
        self.etc.mkdir(parents=True)
        (self.etc / "wwids").write_text("".join(f"/{wwid}/\n" for wwid in self.san.wwids.values()))
        self.san.write()
        self.start()

    def start(self) -> None:
        self.daemon, self.tree = SimulatedDaemon(self.etc, self.file, lambda: 0.0), HostTree(self.root)
        self.tree.update(self.daemon)

    def ask(self, command: str) -> str:
        reply = execute_command(self.daemon, command, root=True)
        self.tree.update(self.daemon)
        return reply

    def enter(self, phase: str) -> None:
        """Put the controller into a phase."""
        if phase == "mapped":
            self.san.restore()
        else:
            self.san.hold(phase, self.controller)
        self.san.write()
        self.ask("show daemon")

    def listed(self) -> str:
        """Return multipathd's states of the path, or an empty string if it does not know the path."""
        rows = (row.partition(" ") for row in self.ask('show paths raw format "%d %t %T %o"').splitlines())
        return next((states for dev, _, states in rows if dev == self.dev), "")
