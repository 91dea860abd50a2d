# shellcheck shell=sh
# The script of pathmesh-nvme.service. `nvme_unit.py` copies it into the unit without its comments, and explains its rules.
# Usage: sh nvme_unit.sh start|stop [ROOT]
list=$2/etc/multipath/pathmesh-nvme
sys=$2/sys
export LC_ALL=C

# A name with a comma could add options for the kernel.
entries() {
    s='[[:blank:]]'
    grep -asE "^$s*nqn[.][!-+.-~-]+$s+[0-9a-f.:]+$s+[0-9]+$s+(-1|0|[1-9][0-9]*)($s|$)" "$list"
}

# Print the directory of each TCP controller of a subsystem whose address begins with a text.
controllers() {
    for controller in "$sys"/class/nvme/nvme*; do
        read -r name < "$controller/subsysnqn" || continue
        read -r transport < "$controller/transport" || continue
        read -r ends < "$controller/address" || continue
        case "$name $transport $ends," in "$1 tcp $2"*) echo "$controller" ;; esac
    done 2> /dev/null
}

subsystems_below() {
    device=$(readlink -f "$sys/class/block/$1")
    [ ! -e "$device/partition" ] || device=${device%/*}
    cat "$device/device/subsysnqn" 2> /dev/null
    for lower in "$device"/slaves/*; do
        [ ! -e "$lower" ] || subsystems_below "${lower##*/}"
    done
}

# Print the subsystems below the file system that has a directory. Fail if its devices are unknown.
subsystems_of() {
    sources=$(findmnt -nrv -o FSTYPE,SOURCE -T "$1") || return
    case $sources in zfs*)
        pool=${sources##* }
        sources=$(timeout 10 zpool list -vHPL "${pool%%/*}") || return
    esac
    for source in $(echo "$sources" | grep -o '/dev/[^[:space:]:]*'); do
        source=$(readlink -m "$source")
        subsystems_below "${source##*/}"
        for member in "$sys"/fs/btrfs/*/devices/"${source##*/}"; do
            for other in "${member%/*}"/*; do
                [ ! -e "$member" ] || subsystems_below "${other##*/}"
            done
        done
    done
}

# Print the controllers of the current entry that may be changed.
own_controllers() {
    [ "$knows_root" = yes ] && ! printf '%s\n' "$below_root" | grep -qxF -e "$nqn" || return 0
    controllers "$nqn" "traddr=$address,trsvcid=$port,"
}

connect() {
    if [ -z "$(controllers "$nqn" "traddr=$address,trsvcid=$port,")" ]; then
        began=$(date +%s)
        if ! nvme connect --transport=tcp --traddr="$address" --trsvcid="$port" --nqn="$nqn" --ctrl-loss-tmo=-1 < /dev/null; then
            echo "<4>cannot connect $nqn at $address port $port"
            [ $(($(date +%s) - began)) -lt 10 ] || hanging="$hanging $address,$port "
        fi
    fi
    for own in $(own_controllers); do
        echo -1 > "$own/ctrl_loss_tmo"
        echo "$limit" > "$own/fast_io_fail_tmo"
    done
}

start() {
    entries | while read -r nqn address port limit _; do
        case $hanging in *" $address,$port "*) ;; *) connect ;; esac
    done
    entries | while read -r nqn address port limit _; do
        [ -n "$(controllers "$nqn" '')" ] || connect
    done
}

stop() {
    entries | {
        while read -r nqn address port limit _; do
            for own in $(own_controllers); do
                echo 1 > "$own/fast_io_fail_tmo"
                grep -qx live "$own/state" || echo 1 > "$own/delete_controller" &
            done
        done
        wait
    }
    sync
}

[ "$1" = start ] || [ "$(systemctl is-system-running)" = stopping ] || exit 0
hanging=
knows_root=yes
below_root=$(subsystems_of / && subsystems_of /usr) || knows_root=no
[ "$knows_root" = yes ] || echo '<4>the devices of the root file system are unknown, so no controller is changed'
case $1 in start) start ;; stop) stop ;; esac
