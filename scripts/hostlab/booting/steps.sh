# The shell functions for the commands and probes of setups. They run in the guest, and act on the target and the LUN of one setup.
# The variables are NAME, TARGET, WWID, PORTAL_A and PORTAL_B, and also CHAP_USER and CHAP_SECRET.
set -e
MAP=/dev/disk/by-id/dm-uuid-mpath-$WWID
MAP_PARTITION=/dev/disk/by-id/dm-uuid-part1-mpath-$WWID
MOUNT=/srv/$NAME
DROP_IN=/etc/multipath/conf.d/$NAME.conf

await() { # COMMAND …
    for _ in $(seq 120); do "$@" && return; sleep 0.5; done
    echo "timeout: $*" >&2
    return 1
}

# -- commands --

record() { # PORTAL [OPTION …]: create an automatic record. A discovery would also create or reset the records of the other setups.
    iscsiadm -m node -T "$TARGET" -o new -p "$@"
    iscsiadm -m node -T "$TARGET" -p "$@" -o update -n node.startup -v automatic
}

records() { record "$PORTAL_A,1" && record "$PORTAL_B,1"; }

set_record() { # SETTING VALUE [OPTION …]: change all records of the target, or those that the options select.
    setting=$1 value=$2
    shift 2
    iscsiadm -m node -T "$TARGET" "$@" -o update -n "$setting" -v "$value"
}

use_chap() {
    set_record node.session.auth.authmethod CHAP
    set_record node.session.auth.username "$CHAP_USER"
    set_record node.session.auth.password "$CHAP_SECRET"
}

log_in() { iscsiadm -m node -T "$TARGET" --login; }

allow() { multipath -a "$WWID"; }

set_alias() { # NAME
    mkdir -p "${DROP_IN%/*}"
    printf 'multipaths {\n multipath {\n  wwid %s\n  alias %s\n }\n}\n' "$WWID" "$1" > "$DROP_IN"
}

await_map() { await test -b "$MAP" && await has_paths 2; }

attach() { allow && records && log_in && await_map; }

mount_at_boot() { # DEVICE [SOURCE [OPTIONS]]: create a file system, add it to fstab and mount it. The source defaults to the device.
    mkfs.ext4 -q -L "$NAME" -U "$(uuid)" "$1"
    udevadm trigger --settle "$1" # udev misses the write if it is still processing the new device.
    mkdir -p "$MOUNT"
    echo "${2:-$1} $MOUNT ext4 ${3:-_netdev} 0 0" >> /etc/fstab
    mount "$1" "$MOUNT"
    echo "$NAME" > "$MOUNT/owner"
}

add_partition() { # Write an MBR with one partition of 32 MiB, and create its device, $MAP_PARTITION.
    python3 -c 'import struct, sys; sys.stdout.buffer.write(struct.pack("<446x4xB3xII48xH", 0x83, 2048, 65536, 0xAA55))' > "$MAP"
    kpartx -a -s -p -part "$MAP"
    await test -b "$MAP_PARTITION"
}

uuid() { echo "00000000-0000-4000-8000-0000${WWID#?????????????????????????}"; }

# -- probes --

has_paths() { # COUNT: the map has this number of active paths.
    [ "$(multipathd show paths raw format '%w %t' | grep -c "^$WWID active")" = "$1" ]
}

is_mounted() { # The setup's own file system is mounted, and lies on the map. An automount is listed before it.
    grep -qsx "$NAME" "$MOUNT/owner" && lsblk -sno TYPE "$(findmnt -no SOURCE "$MOUNT" | tail -n 1)" | grep -qx mpath
}

is_back() { is_mounted && has_paths 2; }

can_read() { dd if="$MAP" of=/dev/null bs=4k count=8 iflag=direct; }
