"""A simulated host whose LUNs have users and lose their paths, with one reconciler that lives through a test."""

from dataclasses import replace

from apply.config.model import Lun
from apply.files.render import QUEUEING_DROP_IN
from apply.multipathd.control import DaemonControl
from apply.reconcile.desired import Choices
from apply.reconcile.reconciler import Reconciler
from apply.volumes.names.guests import GuestDisks
from tests.apply.reconcile.restartable_host import IMPATIENT, A, B, RestartableHost, desired
from tests.support.stand_ins import make_reconcile_host

UP = ("ready", "ready")
DOWN = ("faulty", "faulty")


def block(name, *lines):
    return "\n".join([f"{name} {{", *lines, "}\n"])


def device(*lines, vendor="LAB", product="SAN"):
    return block("devices", block("device", f'vendor "{vendor}"', f'product "{product}"', *lines))


def own_section(wwid, *lines):
    return block("multipaths", block("multipath", f"wwid {wwid}", *lines))


def config(own=None, *, overrides="", others=(), **defaults):
    """Return a configuration with the LUN A, which has these options of its `own`."""
    luns = [Lun(A, "db", options=own or {}), *others]
    wanted = desired(*luns, digest=repr((own, overrides, others, defaults)), overrides=overrides, **defaults)
    return replace(wanted, choices=Choices({lun.wwid: lun for lun in luns}))


class OutageHost(RestartableHost):
    """A host with the LUNs A (sdaa, sdab) and B (sdba, sdbb). Both are in use, and B has a line of the host's own."""

    def __init__(self, root):
        self.states = {A: UP, B: UP}
        self.model = ("LAB", "SAN")
        self.mounts = {}
        self.opened = {A, B}
        super().__init__(root)
        self.paths = replace(self.paths, root=root / "sock.host")
        self.paths.conf_dir.mkdir()
        self.paths.wwids.write_text(f"/{B}/\n")
        self.used = dict.fromkeys((A, B), "open 1 times")
        self.blocked = set()
        self.is_stalled = False
        self.silent = set()
        self.properties = {}
        self.guests = []
        self.hooks = {}
        self.restart()

    def restart(self, **checks):
        self.checks = checks

        async def guest_disks():
            return GuestDisks(self.guests)

        async def silent_paths(devices):
            return self.silent.intersection(devices)

        async def stalled(devices):
            return devices if self.is_stalled else ()

        facts = {"blocked": lambda: self.blocked, "udev_properties": lambda dev: self.properties.get(dev, {}), "guest_disks": guest_disks}
        host = make_reconcile_host(in_use=self, stalled=stalled, silent_paths=silent_paths, **facts, **checks)
        self.reconciler = Reconciler(
            self.paths, DaemonControl(self, IMPATIENT), self.records, lambda: self.now, host=host, failpoint=self._reach
        )

    def _reach(self, point):
        self.hooks.pop(point, lambda: None)()

    def visible(self):
        lines = []
        for number, (wwid, states) in enumerate(self.states.items()):
            lines += ["[[lun]]", f'wwid = "{wwid}"', f'vendor = "{self.model[0]}"', f'product = "{self.model[1]}"', "size_bytes = 67108864"]
            lines.append(f'mount = "{self.mounts[wwid]}"' if wwid in self.mounts else f"open = {str(wwid in self.opened).lower()}")
            for index, state in enumerate(states):
                lines += ["[[lun.path]]", f'dev = "sd{wwid[-1]}{"ab"[index]}"', f'hcil = "{index}:0:0:{number}"', f'state = "{state}"']
        self.luns.write_text("\n".join(lines) + "\n")

    def set_paths(self, wwid, states):
        self.states[wwid] = states
        self.visible()

    def stop_using(self, wwid):
        del self.used[wwid]
        self.opened.remove(wwid)
        self.visible()

    def write(self, text, name="local.conf"):
        (self.paths.conf_dir / name).write_text(text)

    async def apply(self, wanted, *, later=0, force=False):
        self.now += later
        self.asked.clear()
        return await self.reconciler.converge(wanted, force=force)

    async def seconds(self, wwid):
        """Return the time for which the daemon lets a map queue: a number, or "queue". A countdown must have just begun."""
        live = await DaemonControl(self.client, IMPATIENT).read()
        mpath = live.maps[wwid]
        if not mpath.queues:
            return 0
        if mpath.queueing in ("on", "-"):
            return "queue"
        return int(live.loaded_settings(wwid)["no_path_retry"]) * int(live.config.merged("defaults")["polling_interval"])

    async def devices(self, wwid):
        mpath = (await DaemonControl(self.client, IMPATIENT).read()).maps[wwid]
        return sorted(path.dev for _, path in mpath.paths())

    @property
    def keeps(self):
        return QUEUEING_DROP_IN in self.files()


def notes(outcome, code="queueing-kept"):
    return [note for note in outcome.notes if note.code == code]
