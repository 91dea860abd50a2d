"""A libvirt guest for the host of the layers' tests."""

AFTER_MOUNTS = "[Unit]\nAfter=remote-fs.target"
DROP_IN = "etc/systemd/system/libvirtd.service.d/override.conf"
WAIT_FOR_MAP = {DROP_IN: "[Unit]\nWants=dev-mapper-data.device\nAfter=dev-mapper-data.device"}


def add_guest(host, disk, *, autostart=True):
    host.use("", "")
    host.change({"etc/libvirt/qemu/db.xml": f"<domain><disk><source dev='{disk}'/></disk></domain>"})
    host.change({"etc/libvirt/qemu/autostart/db.xml" if autostart else "run/libvirt/qemu/db.pid": ""})
    host.enable("libvirtd.service", AFTER_MOUNTS)
