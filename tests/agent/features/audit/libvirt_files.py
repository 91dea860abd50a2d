"""The files of libvirt's domains, in the layout of libvirt 11.3."""

UUID = "6f1c2a54-0d1e-4b7a-9c33-5a0e7d2b8f41"
PASSWORD = "a-vnc-password"


def disk(path, more="", *, device="disk"):
    kind, attribute = ("block", "dev") if path.startswith("/dev/") else ("file", "file")
    driver = "<driver name='qemu' type='raw' cache='none' error_policy='stop'/>"
    return f"<disk type='{kind}' device='{device}'>{driver}<source {attribute}='{path}'/><target dev='vda' bus='virtio'/>{more}</disk>"


def definition(name, disks, uuid=UUID, attributes=""):
    devices = f"<devices>{disks}<graphics type='vnc' passwd='{PASSWORD}'/></devices>"
    return f"<domain type='kvm'{attributes}><name>{name}</name><uuid>{uuid}</uuid>{devices}</domain>"


def status(name, disks, pid, state="running/booted", *, job="", uuid=UUID, number=1):
    """Return a state file. `state` has the reason after a slash, and `job` is an asynchronous job such as `migration out`."""
    state, _, reason = state.partition("/")
    job = f"<job type='none' async='{job}' phase='perform3' flags='0x1'/>" if job else ""
    domain = definition(name, disks, uuid, f" id='{number}'")
    return f"<domstatus state='{state}' reason='{reason}' pid='{pid}'>\n{job}\n{domain}\n</domstatus>\n"
