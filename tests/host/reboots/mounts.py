"""The setups of fstab, mount units and LVM's filters."""

from scripts.hostlab.booting.host import Boot
from tests.host.reboots.setup import Kind, Setup, SharedBoot

MOUNT_UNIT = Setup(
    name="unit",
    kind=Kind.SOUND,
    prepare=r"""
        attach; mount_at_boot "$MAP"; sed -i "\| $MOUNT |d" /etc/fstab
        printf '[Mount]\nWhat=%s\nWhere=%s\nOptions=_netdev\n[Install]\nWantedBy=remote-fs.target\n' "$MAP" "$MOUNT" \
            > /etc/systemd/system/srv-unit.mount
        systemctl enable srv-unit.mount
    """,
)
PARTITION = Setup(name="partition", kind=Kind.SOUND, prepare='attach; add_partition; mount_at_boot "$MAP_PARTITION" "LABEL=$NAME"')
NOFAIL = Setup(name="nofail", kind=Kind.SOUND, prepare='attach; mount_at_boot "$MAP" "" nofail')
KERNEL_NAME = Setup(
    name="kernel-name",
    kind=Kind.FAILS,
    prepare='attach; mount_at_boot "$MAP" "$(lsblk -lnpso NAME "$MAP" | tail -n 1)"',
    code="mount-source-wrong",
)
BY_PATH = Setup(
    name="by-path",
    kind=Kind.FAILS,
    prepare='attach; mount_at_boot "$MAP" "/dev/disk/by-path/ip-${PORTAL_A%:3260}:3260-iscsi-$TARGET-lun-1"',
    code="mount-source-wrong",
)
WRONG_LABEL = Setup(
    name="wrong-label",
    kind=Kind.FAILS,
    prepare='attach; mount_at_boot "$MAP" LABEL=earlier',
    code="mount-source-wrong",
)
FILTERED_GROUP = Setup(
    name="filtered-group",
    kind=Kind.FAILS,
    prepare='attach; vgcreate hidden "$MAP"; lvcreate -y -n files -L 32M hidden; mount_at_boot /dev/hidden/files',
    mistake=r"""printf 'devices {\n global_filter = [ "a|^/dev/ubd|", "r|.*|" ]\n}\n' > /etc/lvm/lvmlocal.conf""",
    code="vg-hidden",
    by_hand=r"""
        if lvm version | grep -q 'LVM version: *2.03.16'; then
            sed -i 's#\[.*#[ "r|^/dev/mapper/guest|" ]#' /etc/lvm/lvmlocal.conf
        else
            sed -i 's#\[#[ "a|^'"$MAP"'$|",#' /etc/lvm/lvmlocal.conf
        fi
    """,
    pasted=(1,),
)
DEVICES_FILE = Setup(
    name="devices-file",
    kind=Kind.FAILS,
    prepare='attach; vgcreate unlisted "$MAP"; lvcreate -y -n files -L 32M unlisted; mount_at_boot /dev/unlisted/files',
    mistake=r"""
        printf 'devices {\n use_devicesfile = 1\n}\n' > /etc/lvm/lvmlocal.conf
        mkdir -p /etc/lvm/devices; echo VERSION=1.1.1 > /etc/lvm/devices/system.devices
    """,
    code="vg-hidden",
)
SKIPPED_VOLUME = Setup(
    name="skipped-volume",
    kind=Kind.FAILS,
    prepare='attach; vgcreate skipped "$MAP"; lvcreate -y -n files -L 32M skipped; mount_at_boot /dev/skipped/files',
    mistake="lvchange --setactivationskip y skipped/files",
    code="volume-not-activated",
)
SKIPPED_PARTITION = Setup(
    name="skip-kpartx",
    kind=Kind.FAILS,
    prepare=r"""
        attach; add_partition; mount_at_boot "$MAP_PARTITION"
        mkdir -p "${DROP_IN%/*}"; printf 'multipaths {\n multipath {\n wwid %s\n skip_kpartx yes\n }\n}\n' "$WWID" > "$DROP_IN"
        multipathd reconfigure
    """,
    code="map-not-persistent",
    by_hand='sed -i s/yes/no/ "$DROP_IN"',
)
BIND_MOUNT = Setup(
    name="bind",
    kind=Kind.SOUND,
    prepare="""
        attach; mount_at_boot "$MAP"
        mkdir /srv/bound; echo "$MOUNT /srv/bound none bind,_netdev" >> /etc/fstab; mount /srv/bound
    """,
    probe="is_back && test -e /srv/bound/owner",
)
NO_NETDEV = Setup(
    name="no-netdev",
    kind=Kind.FAILS,
    prepare='attach; mount_at_boot "$MAP" "" x-systemd.device-timeout=5',  # otherwise the boot waits 90 s three times
    code="mount-without-netdev",
    by_hand="sed -i s/x-systemd.device-timeout=5/defaults/ /etc/fstab",
)

BOOTS = (
    SharedBoot(
        name="mounts-and-groups", setups=(MOUNT_UNIT, NOFAIL, BIND_MOUNT, KERNEL_NAME, BY_PATH, WRONG_LABEL, FILTERED_GROUP), mode="monitor"
    ),
    SharedBoot(name="no-netdev", setups=(NO_NETDEV,), mode="monitor", ends_in=Boot.EMERGENCY),
)
