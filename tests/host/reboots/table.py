"""The table of setups: the audit's verdict on each, and the probe that shows what a real reboot or a cut link does to it."""

from tests.host.reboots import mounts
from tests.host.reboots.failover import TIMEOUTS
from tests.host.reboots.sessions import SESSIONS_BOOT
from tests.host.reboots.setup import Event, Kind, Setup, SharedBoot

MOUNTED = 'attach; mount_at_boot "$MAP"'

EVERYDAY = SharedBoot(
    name="everyday",
    setups=(
        Setup(name="by-wwid", kind=Kind.SOUND, prepare=MOUNTED),
        Setup(
            name="lvm",
            kind=Kind.SOUND,
            prepare='attach; vgcreate data "$MAP"; lvcreate -y -n files -L 32M data; mount_at_boot /dev/data/files',
        ),
        Setup(
            name="managed-chap",
            kind=Kind.SOUND,
            chap=True,
            prepare="""
                records; use_chap; log_in
                pathmesh lun add "$WWID" --alias "$NAME"
                await_map
                await test -b "/dev/mapper/$NAME"
                mount_at_boot "/dev/mapper/$NAME"
            """,
        ),
        Setup(
            name="manual-portal",
            kind=Kind.FAILS,
            prepare=MOUNTED,
            mistake='set_record node.startup manual -p "$PORTAL_B"',
            code="session-not-persistent",
        ),
    ),
)
"""The boot of the ordinary CI run. None of its mistakes makes systemd wait for a device."""

LOGINS = (
    Setup(name="by-uuid", kind=Kind.SOUND, prepare='attach; mount_at_boot "$MAP" "UUID=$(uuid)"'),
    Setup(
        name="onboot",
        kind=Kind.FAILS,
        prepare=MOUNTED,
        mistake="set_record node.startup onboot",
        code="session-not-persistent",
        goes_missing=True,
    ),
    Setup(
        name="wrong-secret",
        kind=Kind.UNSEEN,
        chap=True,
        prepare='allow; records; use_chap; log_in; await_map; mount_at_boot "$MAP"',
        mistake="set_record node.session.auth.password another-secret",
        blind_spot="CHAP",
        goes_missing=True,
        by_hand="use_chap",
    ),
)

MAPS = (
    Setup(
        name="not-in-wwids", kind=Kind.FAILS, prepare=MOUNTED, mistake='multipath -w "$WWID"', code="map-not-persistent", goes_missing=True
    ),
    Setup(
        name="blacklisted",
        kind=Kind.FAILS,
        prepare=MOUNTED,
        mistake=r"""mkdir -p "${DROP_IN%/*}"; printf 'blacklist {\n wwid %s\n}\n' "$WWID" > "$DROP_IN" """,
        code="map-not-persistent",
        goes_missing=True,
        by_hand=r"""printf 'blacklist_exceptions {\n wwid %s\n}\n' "$WWID" >> "$DROP_IN" """,
    ),
    Setup(
        name="renamed",
        kind=Kind.FAILS,
        prepare='set_alias "$NAME"; multipathd reconfigure; attach; mount_at_boot "$MAP" "/dev/mapper/$NAME"',
        mistake="set_alias other",
        code="map-not-persistent",
        by_hand='set_alias "$NAME"',
    ),
)

LINKS = (
    Setup(name="two-interfaces", kind=Kind.SOUND, prepare="attach", event=Event.CUT, probe="can_read"),
    Setup(
        name="one-interface",
        kind=Kind.FAILS,
        prepare="""
            iscsiadm -m iface -I second -o new
            allow; record "$PORTAL_A,1" -I default; record "$PORTAL_A,1" -I second; log_in; await_map
        """,
        code="single-interface",
        also=("single-point-of-failure",),
        event=Event.CUT,
        probe="can_read",
        by_hand='record "$PORTAL_B,1"',
    ),
)

INITIATOR_NAME = Setup(
    name="initiator-name",
    kind=Kind.FAILS,
    prepare=MOUNTED,
    mistake="echo InitiatorName=iqn.2001-05.com.example:other > /etc/iscsi/initiatorname.iscsi",
    code="initiator-name-changed",
    goes_missing=True,
    whole_host=True,
)

BOOTS = (
    EVERYDAY,
    SharedBoot(name="logins-and-devices-file", setups=(*LOGINS, mounts.DEVICES_FILE, mounts.PARTITION, mounts.SKIPPED_PARTITION)),
    SharedBoot(name="maps-and-links", setups=(*MAPS, *LINKS, mounts.SKIPPED_VOLUME), mode="monitor"),
    SharedBoot(name="initiator-name", setups=(INITIATOR_NAME,)),
    *mounts.BOOTS,
    SESSIONS_BOOT,
    TIMEOUTS,
)
