"""The files of libvirt's domains, in the layout of libvirt 11.3."""

UUID = "6f1c2a54-0d1e-4b7a-9c33-5a0e7d2b8f41"
PASSWORD = "a-vnc-password"
OUT = "migration out"
IN = "migration in"
ABSENT = ("", "")
MIGRATIONS = {
    "running guest": [
        (("running/booted", OUT), ABSENT),
        (("running/booted", OUT), ("paused/starting up", IN)),
        (("running/booted", OUT), ("paused/migration", IN)),
        (("paused/migration", OUT), ("paused/migration", IN)),
        (("paused/migration", OUT), ("running/migrated", IN)),
        (("paused/migration", OUT), ("running/migrated", "")),
        (("shutdown/unknown", OUT), ("running/migrated", "")),
        (ABSENT, ("running/migrated", "")),
    ],
    "paused guest": [
        (("paused/user", ""), ABSENT),
        (("paused/user", OUT), ("paused/starting up", IN)),
        (("paused/user", OUT), ("paused/migration", IN)),
        (("paused/user", OUT), ("paused/user", IN)),
        (("paused/user", OUT), ("paused/user", "")),
        (("shutdown/unknown", OUT), ("paused/user", "")),
        (ABSENT, ("running/unpaused", "")),
    ],
    "cancelled": [
        (("running/migrated", OUT), ("paused/starting up", IN)),
        (("running/migrated", OUT), ("paused/migration", IN)),
        (("running/migrated", ""), ("paused/migration", IN)),
        (("running/migrated", ""), ("shutdown/unknown", IN)),
        (("running/migrated", ""), ABSENT),
    ],
}
"""The state and the job at the source and at the destination, as recorded during live migrations.

`tests/host/test_libvirt.py` checks that the real libvirt pauses a guest in no other way during the first two.
"""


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
    phase = {OUT: " phase='perform3'", IN: " phase='prepare'"}.get(job, "")
    job = f"<job type='none' async='{job}'{phase} flags='0x9' asyncStarted='1799103842485'/>" if job else ""
    domain = definition(name, disks, uuid, f" id='{number}'")
    monitor = f"<monitor path='/var/lib/libvirt/qemu/domain-{number}/monitor.sock' type='unix'/>"
    return f"<domstatus state='{state}' reason='{reason}' pid='{pid}'>\n{monitor}\n{job}\n{domain}\n</domstatus>\n"
