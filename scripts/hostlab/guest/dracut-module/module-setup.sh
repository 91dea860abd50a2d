#!/bin/bash
# A module of dracut: the lab's array, which shows the guest's disk as a LUN. `initramfs-array` is copied next to this file.
installkernel() {
    instmods configfs target_core_mod target_core_iblock tcm_loop sd_mod dm_multipath dm_service_time dm_round_robin ext4
}

install() {
    inst_script "$moddir/initramfs-array" /sbin/lab-array
    inst_hook pre-trigger 01 "$moddir/start-array.sh" # before multipathd, which starts at 02
    dracut_need_initqueue # with systemd, only its timeout ends the wait for a missing root device
}
