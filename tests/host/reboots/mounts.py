"""The setups of fstab, mount units and LVM's filters."""

from tests.host.reboots.setup import Kind, Setup, SharedBoot

USE_THE_MAP = 'sed -i "s|^[^ ]* $MOUNT |$MAP $MOUNT |" /etc/fstab'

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
BY_PATH = Setup(
    name="by-path",
    kind=Kind.FAILS,
    prepare='attach; mount_at_boot "$MAP" "/dev/disk/by-path/ip-${PORTAL_A%:3260}:3260-iscsi-$TARGET-lun-1"',
    code="mount-source-wrong",
    by_hand=USE_THE_MAP,
)
WRONG_LABEL = Setup(
    name="wrong-label",
    kind=Kind.FAILS,
    prepare='attach; mount_at_boot "$MAP" LABEL=earlier',
    code="mount-source-wrong",
    by_hand=USE_THE_MAP,
)
FILTERED_GROUP = Setup(
    name="filtered-group",
    kind=Kind.FAILS,
    prepare='attach; vgcreate hidden "$MAP"; lvcreate -y -n files -L 32M hidden; mount_at_boot /dev/hidden/files',
    mistake=r"""printf 'devices {\n global_filter = [ "a|^/dev/ubd|", "r|.*|" ]\n}\n' > /etc/lvm/lvmlocal.conf""",
    code="vg-hidden",
    by_hand=r"""sed -i 's#\[#[ "a|^/dev/disk/by-id/dm-uuid-.*mpath-'"$WWID"'$|",#' /etc/lvm/lvmlocal.conf""",
)

BOOTS = (SharedBoot(name="mounts-and-groups", setups=(MOUNT_UNIT, BY_PATH, WRONG_LABEL, FILTERED_GROUP), mode="monitor"),)
