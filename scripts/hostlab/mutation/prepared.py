"""The prepared hosts in the lab's cache: the disks after the early setups were built, and a list of what each step stores."""

import json
from pathlib import Path

import msgspec

from scripts.hostlab import cache
from scripts.hostlab.booting.host import STEPS
from scripts.hostlab.errors import LabError
from scripts.hostlab.mutation import disks
from scripts.hostlab.mutation.disks import Manager
from scripts.hostlab.mutation.generator import Stored, stored_between
from scripts.hostlab.mutation.lab import MutantLab, running
from scripts.hostlab.mutation.rounds import WHOLE_HOST, StoredStep
from scripts.hostlab.mutation.setups import HOSTS, Step

_SCRIPTS = ("start-host", "prepare-mutants", "stored_files.py", "libvirt/libvirtd", "libvirt/libvirtd.service")
_STORED = "stored.json"


def directory_of(manager: Manager) -> Path:
    """Return the cache entry of a host, which may not be prepared yet."""
    plan = HOSTS[manager]
    scripts = [(cache.TREE / "scripts/hostlab/guest" / name).read_text() for name in _SCRIPTS]
    steps = [plan.shared_steps, *((setup.name, setup.late, setup.steps(manager)) for setup in plan.setups)]
    return cache.entry_path(f"prepared-{manager}", disks.image_of(manager).directory.name, STEPS, scripts, steps)


def prepare(manager: Manager, work: Path, share: Path) -> list[StoredStep]:
    """Prepare a host in a lab in the new directory `work` unless it is cached, and return what its steps store."""

    def make(directory: Path) -> None:
        with running(work, share, HOSTS[manager], None) as lab:
            (directory / _STORED).write_bytes(msgspec.json.encode(_build(lab, directory)))

    cache.build_entry(directory_of(manager), make)
    return stored_steps(manager)


def stored_steps(manager: Manager) -> list[StoredStep]:
    """Return what the steps of a host store. Raises LabError if it is not prepared."""
    file = directory_of(manager) / _STORED
    if not file.exists():
        raise LabError(f"the host with {manager} is not prepared", "./scripts/lab mutants --count 0")
    return msgspec.json.decode(file.read_bytes(), type=list[StoredStep])


def _build(lab: MutantLab, directory: Path) -> list[StoredStep]:
    files: dict[str, str | None] = {}

    def read_files(*options: str) -> None:
        files.update(json.loads(lab.machine.run(["python3", "-IS", "/lab/guest/stored_files.py", *options]).out))

    def run_step(setup: str, step: Step) -> StoredStep:
        before = dict(files)
        if step.commands:
            lab.shell(step.commands, setup)
            read_files("changed")
        things = stored_between(before, files) + stored_between({}, {path: files[path] for path in step.files})
        for kind, names in (("unit", step.units), ("package", step.packages), ("switch", step.switches)):
            things += [Stored(kind, name) for name in names]
        return StoredStep(setup, step.layer, tuple(things), step.secret)

    def run_setups(*, late: bool) -> list[StoredStep]:
        setups = [setup for setup in lab.plan.setups if setup.late == late]
        steps = [run_step(setup.name, step) for setup in setups for step in setup.steps(lab.plan.manager)]
        lab.require([setup.name for setup in setups])
        return steps

    lab.shell("sh /lab/guest/prepare-mutants")
    read_files()
    stored = [run_step(WHOLE_HOST, step) for step in lab.plan.shared_steps]
    stored += run_setups(late=False)
    lab.save(directory)
    return stored + run_setups(late=True)
