"""The usual causes of the codes in `store.codes.audit.boot`."""

CAUSES: dict[str, str] = {
    "session-not-persistent": "An admin logged in manually. On Debian, a discovery creates records that do not start automatically.",
    "record-without-session": "The portal was unreachable at boot, or a discovery returned a portal that this host cannot reach.",
    "initiator-name-changed": "The file was edited or replaced after iscsid had started, for example on a cloned host.",
    "service-not-enabled": "The service was started manually, or was disabled or masked for maintenance.",
    "sessions-without-iscsid": "The service was stopped or has crashed, or the initramfs logged in and the service is not enabled.",
    "interface-not-started": "The interface was brought up with `ifup`, and its stanza lacks the `auto` line.",
    "disk-claimed-at-boot": "The wwids file was edited, restored or copied from another host while the disk was in use.",
    "initramfs-not-ready": "LUNs were added or renamed after the initramfs had been built.",
    "layer-not-persistent": "Something was set up by hand, or a file, a unit or a package was changed while its result kept running.",
    "map-not-persistent": "The allow-list, the blacklist or the settings for map names were changed after the map had been created.",
    "guest-vg-active": "The guest uses LVM on a LUN that is passed through, and the host's LVM activated the group automatically.",
    "pool-autoactivation": "By default, LVM activates every volume that a host sees, and does not know that other hosts see it too.",
    "proxmox-autoactivation": "The volumes were created manually, or before Proxmox VE 9, which turns it off for each new volume.",
    "single-interface": "Two interfaces are in one subnet, two VLANs share an interface, or a bond has lost a member.",
}
