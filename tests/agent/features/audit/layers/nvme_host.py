"""A namespace on two NVMe/TCP controllers, for a host made of files. It starts sound: discovery.conf has both addresses."""

import json
from pathlib import Path

from agent.features.audit.facts import layers as layer_readers
from apply.cells.multipath_map import no_paths
from apply.host.run_command import ProgramOutput
from apply.volumes.boot.last_boot import LastBoot
from store.health.cells import NVME_SUBSYSTEM, Cell
from tests.agent.features.audit.boot_host import UNITS
from tests.agent.features.audit.layers.file_times import moment_after_changes

NQN, HOST_NQN, HOST_ID = "nqn.2001-05.com.example:array", "nqn.2001-05.com.example:n1", "11111111-aaaa-4111-8111-111111111111"
NAMESPACE = "uuid.22222222-2222-4222-8222-222222222222"
LINK = f"/dev/disk/by-id/nvme-{NAMESPACE}"
SUBSYSTEM = "sys/class/nvme-subsystem/nvme-subsys0"
CONF, AUTOCONNECT = "etc/nvme/discovery.conf", "nvmf-autoconnect.service"
KEY = "DHHC-1:00:a-secret-key:"


def lines(template="-t tcp -a {} -s 4420"):
    return "\n".join(template.format(f"10.0.{net}.10") for net in (1, 2))


def config_json(host=HOST_NQN, port=None, subsystem=None, **more):
    ports = [{"transport": "tcp", "traddr": f"10.0.{net}.10", "trsvcid": "4420", **(port or {})} for net in (1, 2)]
    subsystems = [{"nqn": NQN, "ports": ports, **(subsystem or {})}]
    return {"etc/nvme/config.json": json.dumps([{"hostnqn": host, "hostid": HOST_ID, "subsystems": subsystems, **more}])}


def controllers(**attributes):
    return {f"{SUBSYSTEM}/nvme{number}/{name}": value for number in (0, 1) for name, value in attributes.items()}


def subsystem_cell(state="healthy", **more):
    namespaces = [{"nsid": 1, "wwid": NAMESPACE, "state": state}]
    return Cell(NVME_SUBSYSTEM, NQN, state, (), {"paths": no_paths() | {"usable": 2}, "namespaces": namespaces, **more})


def add_namespace(host):
    """Add nvme0n1 with the partition nvme0n1p1, which has the UUID u2."""
    host.change({f"{SUBSYSTEM}/subsysnqn": NQN, **controllers(transport="tcp", state="live", hostnqn=HOST_NQN, hostid=HOST_ID)})
    for number in (0, 1):
        address = f"traddr=10.0.{number + 1}.10,trsvcid=4420,src_addr=10.0.{number + 1}.11"
        host.write(f"{SUBSYSTEM}/nvme{number}", address=address, dev=f"240:{number}")
    host.write("sys/block/nvme0n1", dev="259:0", wwid=NAMESPACE)
    host.write("sys/block/nvme0n1/nvme0n1p1", dev="259:1", partition="1")
    host.change({"sys/block/nvme0n1/device": Path(SUBSYSTEM), "dev/nvme0n1": "", "dev/nvme0n1p1": ""})
    host.change({LINK[1:]: Path("dev/nvme0n1"), "dev/disk/by-uuid/u2": Path("dev/nvme0n1p1")})
    host.change({"run/udev/data/b259:0": f"S:{LINK[5:]}", "run/udev/data/b259:1": "S:disk/by-uuid/u2"})
    host.change({"etc/nvme/hostnqn": HOST_NQN, "etc/nvme/hostid": HOST_ID, CONF: lines()})
    host.cells["n1"].append(subsystem_cell())


def add_nvme_cli(host):
    host.signature = ProgramOutput(0, "ID_FS_UUID_ENC=u1\nID_FS_UUID_ENC=u2\n", "")
    host.install({"usr/sbin/nvme": "program", f"{UNITS}/network-online.target": "[Unit]"})
    host.enable(AUTOCONNECT, "[Unit]\nAfter=network-online.target\n[Service]\nExecStart=/usr/sbin/nvme connect-all --context=autoconnect")


def boot(host, monkeypatch, connected_at=10, runs=None, seconds=30.0):
    """Pretend that the host has booted with its present files, within `seconds`."""
    host.change({f"run/udev/data/c240:{number}": f"I:{connected_at}000000" for number in (0, 1)})
    started = moment_after_changes(host.root)

    async def read_last_boot(root, tools):
        return LastBoot(root, started, seconds, has_systemd=True, runs=runs or {})

    monkeypatch.setattr(layer_readers, "read_last_boot", read_last_boot)
