"""The setups of NVMe/TCP, each on a subsystem of its own, and the host on which they are made, audited and probed."""

import json
from typing import NamedTuple

from apply.cells.audit.layers import DOES_NOT_RETURN, NOT_CHECKED, RETURNS, Kind
from scripts.cluster.nodes import wait_for
from scripts.hostlab.booting.host import STEPS, Boot
from scripts.hostlab.nvme.array import ADDRESSES, KEY, host_nqn

NVME_STEPS = r"""
DISK=/dev/disk/by-id/nvme-$WWID
uuid() { echo "${WWID#uuid.}"; }
connect() { # [OPTION …]
    for address in $A $B; do nvme connect -t tcp -a $address -s $SERVICE -n $NQN "$@"; done
    await test -b $DISK
}
connect_bound() { # [OPTION …]: bind each controller to its interface and its source address.
    for address in $A $B; do
        source=$(ip route get $address | sed -n 's/.*dev \([^ ]*\) src \([^ ]*\).*/--host-iface \1 --host-traddr \2/p')
        nvme connect -t tcp -a $address -s $SERVICE -n $NQN $source "$@"
    done
}
discover_at_boot() { for address; do echo "--transport=tcp --traddr=$address --trsvcid=$SERVICE$MORE"; done >> /etc/nvme/discovery.conf; }
store_with_key() { printf %s "$KEYED_ENTRIES" > /etc/nvme/config.json; }
connect_with_key() { connect --hostnqn $KEYED_NQN --hostid $KEYED_ID --dhchap-secret $KEY "$@"; }
use() { # [DEVICE [SOURCE [OPTIONS]]]
    mount_at_boot "${1:-$DISK}" "$2" "$3"
    # systemd orders the unmount by the options of the running mount. Without this one, the shutdown hangs after it has stopped the network.
    umount $MOUNT && mount -o _netdev "${1:-$DISK}" $MOUNT
}
use_volume() { vgcreate $NAME $DISK; udevadm trigger --settle $DISK; lvcreate -y -n files -L 32M $NAME; use /dev/$NAME/files; }
is_back() { grep -qsx $NAME $MOUNT/owner && [ "$(cat /sys/class/nvme/*/subsysnqn | grep -cx $NQN)" = 2 ]; }
"""
"""Additions to the functions of `steps.sh`."""
RESET = """
umount -q /srv/*; vgchange -an; nvme disconnect-all
sed -i '2,$d' /etc/fstab; sed -i '/^[^#]/d' /etc/nvme/discovery.conf; rm -f /etc/nvme/config.json
echo "$HOST_NQN" > /etc/nvme/hostnqn; systemctl enable nvmf-autoconnect.service
"""
KEYED_ID = "00000000-0000-4000-8000-00000000abcd"
STORED = "connect; discover_at_boot $A $B"


class Setup(NamedTuple):
    """A way to mount a namespace. `result` is the audit's verdict on the mount, and `layer` is the kind of layer that causes it."""

    name: str
    commands: str
    result: str = RETURNS
    layer: str = ""
    keyed: bool = False


class SharedBoot(NamedTuple):
    """The setups of one reboot. With `has_cure`, the printed commands are pasted, and must make the next reboot succeed."""

    name: str
    setups: tuple[Setup, ...]
    has_cure: bool = False
    ends_in: Boot = Boot.MULTI_USER


def alone(setup, **options):
    """Return a boot for a mistake that affects the whole host."""
    return SharedBoot(setup.name, (setup,), **options)


BOOTS = (
    SharedBoot(
        "everyday",
        (
            Setup("discovered", f"{STORED}; use"),
            Setup("volume", f"{STORED}; use_volume"),
            Setup("keyed", 'connect_with_key; store_with_key; use "" "UUID=$(uuid)"', keyed=True),
            Setup("wrong-label", f'{STORED}; use "" LABEL=earlier', DOES_NOT_RETURN, Kind.NAME),
            # The other setups' discovery controllers might list these paths.
            Setup("unstored", "connect; use", NOT_CHECKED, Kind.CONTROLLER),
            Setup("one-port", "connect; discover_at_boot $A; use", NOT_CHECKED, Kind.CONTROLLER),
            Setup("own-nqn", f'MORE=" --nqn=$NQN"; {STORED}; use', NOT_CHECKED, Kind.CONTROLLER),
            Setup("bad-value", f'MORE=" --ctrl-loss-tmo=infinite"; {STORED}; use', NOT_CHECKED, Kind.CONTROLLER),
        ),
    ),
    alone(Setup("no-entry", "connect; use", DOES_NOT_RETURN, Kind.CONTROLLER), has_cure=True),
    alone(Setup("disabled", f"{STORED}; use; systemctl disable nvmf-autoconnect", DOES_NOT_RETURN, Kind.SERVICE), has_cure=True),
    alone(Setup("renamed", f"{STORED}; use; nvme gen-hostnqn > /etc/nvme/hostnqn", DOES_NOT_RETURN, Kind.HOST_NQN)),
    alone(Setup("no-netdev", f'{STORED}; use "" "" defaults', DOES_NOT_RETURN, Kind.MOUNT), ends_in=Boot.EMERGENCY),
)


class NvmeBench:
    """A host whose agent is running, and the subsystems that one test has created for it."""

    def __init__(self, host, array):
        self.host = host
        self.array = array
        self.subsystems = {}

    def make(self, setup):
        """Create the setup's subsystem, and run its commands."""
        self.subsystems[setup.name] = self.array.add_subsystem(setup.name, keyed=setup.keyed)
        self.run(setup.name, setup.commands)

    def run(self, name, commands, *, check=True):
        """Run commands with the variables of a setup."""
        subsystem, keyed_nqn = self.subsystems[name], host_nqn(self.host.name, keyed=True)
        ports = [{"transport": "tcp", "traddr": address, "trsvcid": str(subsystem.service)} for address in ADDRESSES]
        # nvme-cli uses the first host of the file for all connections that name none.
        hosts = [
            {"hostnqn": host_nqn(self.host.name), "hostid": self.host.guest.read("/etc/nvme/hostid").strip()},
            {"hostnqn": keyed_nqn, "hostid": KEYED_ID, "dhchap_key": KEY, "subsystems": [{"nqn": subsystem.nqn, "ports": ports}]},
        ]
        variables = {
            "STEPS": STEPS + NVME_STEPS, "NAME": name, "NQN": subsystem.nqn, "WWID": subsystem.wwid(1), "SERVICE": str(subsystem.service),
            "A": ADDRESSES[0], "B": ADDRESSES[1], "KEY": KEY, "KEYED_NQN": keyed_nqn, "KEYED_ID": KEYED_ID,
            "KEYED_ENTRIES": json.dumps(hosts),
        }  # fmt: skip
        return self.host.guest.run(["sh", "-c", f'eval "$STEPS"; {commands}'], check=check, seconds=300, env=variables)

    def set_ports(self, name, *ports, up):
        """Open or close ports of a setup's subsystem."""
        for port in ports:
            self.array.change(self.subsystems[name], lambda target, port=port: target.set_port(port, up=up), [self.host.name])

    def works(self):
        """Return whether each setup is mounted with both paths, by name."""
        return {name: self.run(name, "is_back", check=False).code == 0 for name in self.subsystems}

    def audit(self):
        """Return the audit's entry for the mount of each setup, by name."""
        self.host.wait_ready()
        # Right after a boot, all readers compete with the first audit for the emulated processor.
        report = self.host.run("audit", "--refresh", "--timeout", "2m", "-o", "json", check=False).json()
        own = [user for user in report["layers"] if self.host.name in user["nodes"]]
        return {name: user for name in self.subsystems for user in own if f"/srv/{name}" in user["names"]}

    def reset(self):
        """Undo all setups and mistakes, and leave the host running without a problem."""
        self.host.guest.run(RESET, check=False, seconds=180, env={"HOST_NQN": host_nqn(self.host.name)})
        if self.host.guest.wait_booted() is Boot.EMERGENCY:
            self.host.reboot()
        self.host.wait_ready()
        wait_for("the node expects no subsystem", self._accept_losses, 120, 2)

    def _accept_losses(self):
        """Return whether no subsystem is left. An acceptance has no effect before the agent has noticed the loss."""
        subsystems = self.host.get("/v1/status")["subsystems"]
        for subsystem in subsystems:
            if subsystem["state"] == "failed":
                self.host.run("lun", "accept", subsystem["nqn"], "--node", self.host.name, check=False)
        return not subsystems
