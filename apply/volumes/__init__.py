"""The storage layers around this host's multipath maps: LVM, mounts and other users, iSCSI logins, and Proxmox VE storages."""
