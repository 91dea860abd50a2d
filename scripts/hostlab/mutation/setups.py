"""The sound setups that the mutants start from: four hosts, one for each network manager, with six independent setups each.

Commands are shell lines that can use the functions in `booting/steps.sh`. They must store the same text each time that they run.
"""

from dataclasses import dataclass, replace
from enum import StrEnum

from scripts.hostlab.mutation import links
from scripts.hostlab.mutation.disks import Manager
from scripts.hostlab.mutation.links import Link, write_file


class Layer(StrEnum):
    """The layer that a step configures."""

    MOUNT = "mount"
    SWAP = "swap"
    GUEST = "guest"
    PARTITION = "partition"
    LUKS = "luks"
    MD = "md"
    VOLUME = "volume"
    MAP = "map"
    SESSION = "session"
    NETWORK = "network"
    """Route, address and interface, which share their files."""


@dataclass(frozen=True)
class Step:
    """One thing that an admin does. The lab finds the files, lines and links that `commands` store; the other fields add to them."""

    layer: Layer
    commands: str = ""
    files: tuple[str, ...] = ()
    """The files that the installation has stored for this step."""
    units: tuple[str, ...] = ()
    packages: tuple[str, ...] = ()
    switches: tuple[str, ...] = ()
    """For each value that is stored on the LUN instead of in a file, a command that alters it."""
    secret: str = ""
    """If the step stores only a secret, the topic under which the audit says that it cannot see it."""


@dataclass(frozen=True)
class Stack:
    """A way to use the LUNs of a target. `probe` succeeds if it works."""

    name: str
    steps: tuple[Step, ...]
    probe: str = "is_back"
    luns: int = 1
    chap: bool = False


@dataclass(frozen=True)
class Setup:
    """A stack on a link of its own. A `late` setup is built after the last boot, and any other before it."""

    stack: Stack
    link: Link
    late: bool = False

    @property
    def name(self) -> str:
        return self.stack.name

    def steps(self, manager: Manager) -> tuple[Step, ...]:
        """Return all steps, from the wire upwards."""
        helpers = {"bond": ("ifenslave",), "bridge": ("bridge-utils",)} if manager is Manager.IFUPDOWN else {}
        commands = f'{links.configure(manager, self.link)}; await ping -qc1 -W1 "${{PORTAL_A%:*}}"'
        return (Step(Layer.NETWORK, commands, packages=helpers.get(self.link.kind, ())), *self.stack.steps)


_ALLOW = Step(Layer.MAP, "allow")
_RECORDS = Step(Layer.SESSION, 'for portal in "$PORTAL_A" "$PORTAL_B"; do iscsiadm -m node -T "$TARGET" -o new -p "$portal,1"; done')
_LOG_IN = Step(Layer.SESSION, "set_record node.startup automatic; log_in; await_map")
_ATTACH = (_ALLOW, _RECORDS, _LOG_IN)


def _mount(device: str, source: str = "", options: str = "_netdev,nofail") -> Step:
    return Step(Layer.MOUNT, f'mount_at_boot "{device}" "{source}" {options}')


def _unit(name: str, layer: Layer, text: str, first: str) -> Step:
    return Step(layer, f'{first}; printf "{text}" > /etc/systemd/system/{name}; systemctl enable --now {name}', units=(name,))


def _volume(name: str, before: str) -> Step:
    commands = f"""
        {before}
        pvcreate --norestorefile --uuid "${{WWID#?}}" "$MAP"; vgcreate {name} "$MAP"; udevadm trigger --settle "$MAP"
        lvcreate -y -n data -L 32M {name}
    """
    switches = (
        f"vgchange --setautoactivation n {name}",
        f"lvchange --setautoactivation n {name}/data",
        f"lvchange --setactivationskip y {name}/data",
        f"lvrename {name} data other",
    )
    return Step(Layer.VOLUME, commands, packages=("lvm2",), switches=switches)


BY_UUID = Stack("uuid", (*_ATTACH, _mount("$MAP", "UUID=$(uuid)", "_netdev")))
FRIENDLY_NAME = Stack(
    "friendly",
    (
        Step(
            Layer.MAP,
            r"""printf 'multipaths {\n multipath {\n  wwid %s\n  user_friendly_names yes\n }\n}\n' "$WWID" > "$DROP_IN"
                multipathd reconfigure""",
        ),
        _ALLOW,
        _RECORDS,
        Step(Layer.SESSION, "set_record node.startup automatic"),
        Step(Layer.MAP, "log_in; await_map"),  # multipathd stores the name.
        _mount("/dev/mapper/mpatha", options="defaults,_netdev"),
    ),
)
MOUNT_UNIT = Stack(
    "unit",
    (
        Step(Layer.MAP, 'set_alias "$NAME"; multipathd reconfigure; allow'),
        _RECORDS,
        Step(Layer.SESSION, 'set_record node.session.auth.password "$CHAP_SECRET"', secret="chap"),
        Step(Layer.SESSION, "use_chap"),
        _LOG_IN,
        _unit(
            "srv-unit.mount",
            Layer.MOUNT,
            r"[Mount]\nWhat=/dev/mapper/$NAME\nWhere=$MOUNT\nType=ext4\nOptions=_netdev\n[Install]\nWantedBy=remote-fs.target\n",
            'mkdir -p "/run/$NAME"; echo "$NAME" > "/run/$NAME/owner"; mkfs.ext4 -q -d "/run/$NAME" "$MAP"',
        ),
    ),
    chap=True,
)
SWAP = Stack(
    "swap",
    (
        *_ATTACH,
        # With its default dependencies, a swap unit would hold the boot before the network starts.
        _unit(
            "dev-mapper-${WWID}.swap",
            Layer.SWAP,
            r"[Unit]\nDefaultDependencies=no\nAfter=remote-fs-pre.target\nBefore=umount.target\nConflicts=umount.target\n"
            r"[Swap]\nWhat=/dev/mapper/$WWID\n[Install]\nWantedBy=multi-user.target\n",
            'mkswap "$MAP"; udevadm trigger --settle "$MAP"',
        ),
    ),
    probe='grep -q "^$(realpath "$MAP") " /proc/swaps && has_paths 2',
)
PARTITION = Stack(
    "partition",
    (
        *_ATTACH,
        Step(Layer.PARTITION, "add_partition", packages=("kpartx",)),
        replace(_mount("$MAP_PARTITION", "LABEL=$NAME"), switches=('e2label "$MAP_PARTITION" other',)),
    ),
)
LUKS = Stack(
    "luks",
    (
        *_ATTACH,
        Step(Layer.LUKS, '(umask 077; echo "a key for $NAME" > "/etc/$NAME.key")', secret="mounts"),
        Step(
            Layer.LUKS,
            """
            id=$(uuid | sed s/^0/1/)
            cryptsetup luksFormat -q --uuid "$id" --pbkdf pbkdf2 --pbkdf-force-iterations 1000 --luks2-keyslots-size 1m \
                "$MAP" "/etc/$NAME.key"
            udevadm trigger --settle "$MAP"
            echo "$NAME UUID=$id /etc/$NAME.key luks,_netdev" >> /etc/crypttab
            cryptsetup open --key-file "/etc/$NAME.key" "$MAP" "$NAME"
            """,
            packages=("cryptsetup", "systemd-cryptsetup"),
        ),
        _mount("/dev/mapper/$NAME"),
    ),
)
MIRROR = Stack(
    "mirror",
    (
        Step(Layer.MAP, 'allow; multipath -a "$SECOND_WWID"'),
        _RECORDS,
        _LOG_IN,
        Step(
            Layer.MD,
            """
            second=/dev/disk/by-id/dm-uuid-mpath-$SECOND_WWID
            await test -b "$second"
            mdadm --create "/dev/md/$NAME" --run --level=1 --raid-devices=2 --assume-clean --bitmap=none \
                --uuid="$(uuid | sed s/^0/1/)" "$MAP" "$second"
            mdadm --detail --scan >> /etc/mdadm/mdadm.conf
            """,
            packages=("mdadm",),
        ),
        _mount("/dev/md/$NAME"),
    ),
    probe=r'is_back && grep -q "\[UU\]" /proc/mdstat && WWID=$SECOND_WWID && has_paths 2',
    luns=2,
)
_DEVICES_FILE = write_file("/etc/lvm/lvmlocal.conf", ["devices {", " use_devicesfile = 1", "}"])
_VOLUME_LIST = write_file("/etc/lvm/lvmlocal.conf", ["activation {", ' auto_activation_volume_list = [ "guest" ]', "}"])
VOLUME = Stack("volume", (*_ATTACH, _volume("volume", _DEVICES_FILE), _mount("/dev/volume/data")))
_DOMAIN = [
    "<domain type='kvm'>",
    "<name>guest</name>",
    "<devices><disk type='block' device='disk'>",
    "<source dev='/dev/guest/data'/>",
    "</disk></devices>",
    "</domain>",
]
GUEST = Stack(
    "guest",
    (
        *_ATTACH,
        _volume("guest", _VOLUME_LIST),
        Step(
            Layer.GUEST,
            f"""
            mkdir -p /etc/libvirt/qemu/autostart
            {write_file("/etc/libvirt/qemu/guest.xml", _DOMAIN)}
            ln -s /etc/libvirt/qemu/guest.xml /etc/libvirt/qemu/autostart/
            install /lab/guest/libvirt/libvirtd /usr/sbin/; cp /lab/guest/libvirt/libvirtd.service /usr/lib/systemd/system/
            touch -d 2020-01-01 /usr/sbin/libvirtd /usr/lib/systemd/system/libvirtd.service # A package keeps the time of its build.
            systemctl enable --now libvirtd.service
            """,
            units=("libvirtd.service",),
        ),
    ),
    # A guest without autostart is no mistake. It must start when an admin asks for it.
    probe="""
        has_paths 2
        [ -L /etc/libvirt/qemu/autostart/guest.xml ] || [ -e /run/libvirt/qemu/guest.pid ] || libvirtd guest > /dev/null 2>&1
        disk=$(realpath -e /dev/guest/data); pid=$(cat /run/libvirt/qemu/guest.pid)
        ls -l "/proc/$pid/fd" | grep -q "$disk$"
    """,
)

_START_IFUPDOWN2 = r"""
    cd /usr/lib/systemd/system; mkdir networking.service.d
    printf '[Unit]\nBefore=network.target network-online.target\n' > networking.service.d/order.conf
    systemctl enable --now networking.service
"""
"""Debian's unit is not ordered before the logins, which works only if they retry for long. Proxmox VE's unit has this order."""
_NETWORK_STEPS = {
    Manager.IFUPDOWN: Step(Layer.NETWORK, files=("/etc/network/interfaces",), units=("networking.service",), packages=("ifupdown",)),
    Manager.IFUPDOWN2: Step(
        Layer.NETWORK, _START_IFUPDOWN2, files=("/etc/network/interfaces",), units=("networking.service",), packages=("ifupdown2",)
    ),
    Manager.NETPLAN: Step(
        Layer.NETWORK, units=("systemd-networkd.service", "systemd-networkd-wait-online.service"), packages=("netplan-generator",)
    ),
    Manager.NETWORK_MANAGER: Step(
        Layer.NETWORK, units=("NetworkManager.service", "NetworkManager-wait-online.service"), packages=("network-manager",)
    ),
}
_MULTIPATH_CONF = ["defaults {", " find_multipaths strict", " no_path_retry queue", "}", "blacklist {", ' devnode "^ubd"', "}"]


@dataclass(frozen=True)
class HostPlan:
    """A host and its setups."""

    manager: Manager
    setups: tuple[Setup, ...]

    @property
    def shared_steps(self) -> tuple[Step, ...]:
        """The steps on which all setups depend."""
        return (
            _NETWORK_STEPS[self.manager],
            Step(Layer.NETWORK, links.configure(self.manager, links.SHARED)),
            Step(
                Layer.SESSION,
                files=("/etc/iscsi/initiatorname.iscsi", "/etc/iscsi/iscsid.conf"),
                units=("open-iscsi.service", "iscsid.socket", "iscsid.service"),
                packages=("open-iscsi",),
            ),
            Step(
                Layer.MAP,
                f"{write_file('/etc/multipath.conf', _MULTIPATH_CONF)}; multipathd reconfigure",
                files=("/etc/multipath/wwids",),
                units=("multipathd.service",),
                packages=("multipath-tools", "sg3-utils-udev"),
            ),
            Step(Layer.MOUNT, units=("remote-fs.target",)),
        )


def _host(manager: Manager, early: dict[Stack, Link], late: dict[Stack, Link]) -> HostPlan:
    return HostPlan(manager, tuple(Setup(stack, link, stack in late) for stack, link in (early | late).items()))


HOSTS = {
    plan.manager: plan
    for plan in (
        _host(
            Manager.IFUPDOWN,
            early={FRIENDLY_NAME: links.PLAIN, VOLUME: links.BOND, LUKS: links.ROUTED},
            late={MOUNT_UNIT: links.VLAN, MIRROR: links.BRIDGED, SWAP: links.SMALL_MTU},
        ),
        _host(
            Manager.IFUPDOWN2,
            early={PARTITION: links.VLAN, GUEST: links.BRIDGED, MOUNT_UNIT: links.SMALL_MTU},
            late={LUKS: links.PLAIN, SWAP: links.BOND, BY_UUID: links.ROUTED},
        ),
        _host(
            Manager.NETPLAN,
            early={SWAP: links.PLAIN, MIRROR: links.VLAN, MOUNT_UNIT: links.ROUTED},
            late={PARTITION: links.BOND, VOLUME: links.BRIDGED, FRIENDLY_NAME: links.SMALL_MTU},
        ),
        _host(
            Manager.NETWORK_MANAGER,
            early={BY_UUID: links.BOND, LUKS: links.BRIDGED, PARTITION: links.SMALL_MTU},
            late={MOUNT_UNIT: links.PLAIN, FRIENDLY_NAME: links.ROUTED, GUEST: links.VLAN},
        ),
    )
}
