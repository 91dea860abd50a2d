"""A sample NVMe subsystem, as records and as a sysfs tree, and its diagnosis."""

from collections.abc import Mapping
from pathlib import Path

from apply.health.baseline import Baseline
from apply.health.classify import PathMemory
from apply.health.nvme.cells import observe_nvme
from apply.health.nvme.path_sizes import NvmeKey
from apply.host.kernel.nvme_records import Controller, Namespace, Subsystem
from apply.host.kernel.nvme_subsystems import NvmeSysfs
from store.health.cells import Cell

NQN = "nqn.2010-06.com.purestorage:flasharray.1"
ONE, TWO = "nvme:tcp:10.0.0.5>10.0.0.10:4420", "nvme:tcp:10.0.1.5>10.0.1.10:4420"


class SubsystemHost:
    """A sysfs tree with one subsystem of two controllers and one namespace."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.sysfs = NvmeSysfs(root)

    def write(self, name: str, text: str) -> None:
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text + "\n")

    def subsystem(self, number: int = 0, nqn: str = NQN, subsystype: str = "nvm") -> str:
        place = f"class/nvme-subsystem/nvme-subsys{number}"
        for name, text in (
            ("subsysnqn", nqn),
            ("model", "Pure FlashArray    "),
            ("serial", "SN1"),
            ("firmware_rev", "6.4"),
            ("iopolicy", "numa"),
        ):
            self.write(f"{place}/{name}", text)
        self.write(f"{place}/subsystype", subsystype)
        return place

    def controller(self, place: str, number: int, port: int, transport: str = "tcp", state: str = "live") -> str:
        directory = f"{place}/nvme{number}"
        address = f"traddr=10.0.{port}.10,trsvcid=4420,host_traddr=10.0.{port}.5,src_addr=10.0.{port}.5"
        self.write(f"{directory}/transport", transport)
        self.write(f"{directory}/address", address if transport != "pcie" else f"0000:3{port}:00.0")
        self.write(f"{directory}/state", state)
        return directory

    def namespace(self, place: str, head: int, nsid: int, ana: Mapping[int, str | None]) -> None:
        directory = f"{place}/nvme{head}n{nsid}"
        self.write(f"{directory}/wwid", f"eui.00000000000000{nsid:02x}")
        self.write(f"{directory}/nsid", str(nsid))
        self.write(f"{directory}/size", "2097152")
        for controller, state in ana.items():
            path = f"{place}/nvme{controller}/nvme{head}c{controller}n{nsid}"
            (self.root / path).mkdir(parents=True)
            if state is not None:
                self.write(f"{path}/ana_state", state)


def subsystem(first: str = "live", second: str | None = "live", *namespaces: tuple[str, str], firmware: str = "1") -> Subsystem:
    controllers = [Controller("nvme0", ONE, "tcp", first)] + ([Controller("nvme1", TWO, "tcp", second)] if second else [])
    heads = tuple(Namespace(n, f"eui.{n}", 512, dict(zip(("nvme0", "nvme1"), ana, strict=True))) for n, ana in enumerate(namespaces, 1))
    return Subsystem(NQN, "M", "S", firmware, "numa", tuple(controllers), heads)


def diagnose(*states: Subsystem, learned: tuple[str, ...] = (), step: float = 10.0) -> list[Cell]:
    memory: Mapping[NvmeKey, PathMemory] = {}
    cells = []
    for number, each in enumerate(states):
        observed = observe_nvme([each], {NQN: Baseline(learned)} if learned else {}, memory, number * step, 1e9)
        memory = observed.memory
        [cell] = observed.cells
        cells.append(cell)
    return cells
