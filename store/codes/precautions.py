"""The shared words of the steps that can take a name or a link from a device.

systemd ties a mount from fstab, and a volume from crypttab, to a name of its device. When that name disappears, systemd stops the
services above it, and unmounts or closes it. An entry with a UUID does not protect a mounted map from that.
"""

RELEASE = "unmount its file systems and close its encrypted volumes"
"""The precaution before a step that renames a device or removes one of its links. The sentence must have named the device."""

CHECK_NAMES = "check that a new audit reports no map-not-persistent, because a rename can unmount a map"
"""That check compares the maps in use with the files on disk, so it covers the admin's last edit and all earlier ones."""

RECONFIGURE = f"{CHECK_NAMES}. Only then run `multipathd reconfigure`"
