"""The setups about the owners of logins, the interfaces of sessions, and the owners of disks.

They share a boot in which storage network b stays down, so a probe that must succeed in that boot does not count paths.
"""

from tests.host.reboots.setup import Kind, Setup, SharedBoot

ON_VOLUME = 'attach; vgcreate "$NAME" "$MAP"; lvcreate -y -n files -L 32M "$NAME"; mount_at_boot "/dev/$NAME/files" ""'
OPTIONAL = "_netdev,nofail,x-systemd.device-timeout=60"
"""Mount options with which a boot waits only briefly for a missing device."""
ACCEPT_SINGLE_PATH = """
    single_point() {
        pathmesh audit -o json | python3 -c 'if 1:
            import json, os, sys
            [check] = [check for check in json.load(sys.stdin)["checks"] if check["code"] == "single-point-of-failure"]
            ids = [warning["id"] for warning in check["warnings"] if warning["luns"] == [os.environ["WWID"]]]
            print(*ids)
            sys.exit(not ids)'
    }
    pathmesh accept $(await single_point) --reason "This disk has one path."
"""

SETUPS = (
    Setup(
        name="hotplug",
        kind=Kind.SOUND,
        prepare=f"{ON_VOLUME} _netdev; sed -i 's/^auto vec1/allow-hotplug vec1/' /etc/network/interfaces",
        probe="is_mounted",
    ),
    Setup(
        name="no-auto",
        kind=Kind.FAILS,
        prepare="attach",
        # Without the short timeout, the logins at the unreachable portal would delay the boot by two minutes.
        mistake="""
            sed -i '/^auto vec2/d' /etc/network/interfaces
            iscsiadm -m node -p "$PORTAL_B" -o update -n node.session.initial_login_retry_max -v 1
        """,
        code="interface-not-started",
        probe="has_paths 2",
        whole_host=True,
    ),
    Setup(
        name="monitor-login",
        kind=Kind.FAILS,
        prepare="""
            attach
            pathmesh storage add iscsi "$NAME" target="$TARGET" portals="$PORTAL_A,$PORTAL_B" login=yes
        """,
        mistake="set_record node.startup manual",
        code="session-not-persistent",
        probe='test -b "$MAP"',
    ),
    Setup(
        name="race",
        kind=Kind.RACE,
        prepare=rf"""
            mkdir -p "${{DROP_IN%/*}}"; printf 'defaults {{\n find_multipaths yes\n}}\n' > "$DROP_IN"; multipathd reconfigure
            {ON_VOLUME} {OPTIONAL}
        """,
        mistake='multipath -w "$WWID"',
        code="disk-claimed-at-boot",
        probe="is_mounted",
    ),
    Setup(
        name="claimed",
        kind=Kind.FAILS,
        prepare=f"""
            record "$PORTAL_A,1"; log_in
            disk=/dev/disk/by-path/ip-$PORTAL_A-iscsi-$TARGET-lun-1
            await test -b "$disk"
            mount_at_boot "$disk" "" {OPTIONAL}
        """,
        mistake=f"{ACCEPT_SINGLE_PATH} allow",
        code="disk-claimed-at-boot",
        probe='grep -qsx "$NAME" "$MOUNT/owner"',
    ),
)

SESSIONS_BOOT = SharedBoot(name="sessions-and-claims", setups=SETUPS, mode="monitor")
