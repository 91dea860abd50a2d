"""The readers open only attributes that the capture script takes.

The captures therefore show everything that the readers need. The script's list is also the place to check that a new attribute contains
no secret and sends no command to an adapter.
"""

import builtins
import inspect
import io
import os
from collections.abc import Iterator
from itertools import product
from pathlib import Path

import pytest

from apply.host.io_counters import KernelIoCounters
from apply.host.kernel import disks, fc, iscsi, net, nvme, scsi_hosts
from apply.host.kernel.attachment import attachment_of
from apply.host.kernel.nvme_subsystems import NvmeSysfs
from apply.host.sysfs import Sysfs
from scripts.hostlab.guest.capture_sysfs import ATTRIBUTES, OTHER_FILES, SCSI_ATTRIBUTES
from tests.apply.host.captures import write_capture

MODULES = {"fc": (fc, disks, scsi_hosts, net), "iscsi": (iscsi, disks), "nvme": (nvme,)}


def captured_files(root: Path) -> set[str]:
    """Return the real paths of all files that the script would take from this tree, whether or not they exist."""
    # A namespace is asked for the attributes of its controller, but with native multipath its parent is the subsystem.
    by_class = ATTRIBUTES | {"nvme-subsystem": f"{ATTRIBUTES['nvme-subsystem']} {ATTRIBUTES['nvme']}"}
    names = {device: text for name, text in by_class.items() for device in root.glob(f"sys/class/{name}/*")}
    names |= dict.fromkeys(root.glob("sys/class/scsi_device/*/device"), SCSI_ATTRIBUTES)
    files = {f"{device.resolve()}/{name}" for device, text in names.items() for name in text.split()}
    return files | {f"{root}{file}" for file in OTHER_FILES}


def arguments(root: Path, transport: str) -> dict[str, list[object]]:
    """Return the values for each parameter of a reader. A reader with a new kind of parameter needs an entry here."""
    sysfs = root / "sys"

    def of_class(name: str, pattern: str = "*") -> list[str]:
        return sorted(device.name for device in sysfs.glob(f"class/{name}/{pattern}"))

    devices = of_class("block", "nvme*" if transport == "nvme" else "sd*")[:3]
    values = {
        "dev": devices,
        "lower": devices,
        "attachment": [attachment_of(sysfs, dev) for dev in devices],
        "host": of_class(f"{transport}_host"),
        "scsi_host": of_class("scsi_host"),
        "port": of_class("fc_remote_ports"),
        "session": of_class("iscsi_session"),
        "session_number": [int(name.removeprefix("session")) for name in of_class("iscsi_session")],
        "controller": of_class("nvme"),
        "name": of_class("nvme" if transport == "nvme" else "net"),
        "number": [disks.number(sysfs, dev) for dev in devices],
    }
    return values | {"sysfs": [sysfs], "root": [root], "command": [30], "mac": ["02:00"], "slot": ["pci0000:00"], "unique_id": ["1"]}


def call_every_reader(root: Path, transport: str) -> None:
    """Call each public function that takes a tree, so that a new reader is covered without a change to this test."""
    values = arguments(root, transport)
    for module in MODULES[transport]:
        for name, function in inspect.getmembers(module, inspect.isfunction):
            parameters = inspect.signature(function).parameters
            if name.startswith("_") or function.__module__ != module.__name__ or not parameters.keys() & {"sysfs", "root"}:
                continue
            needed = [key for key, parameter in parameters.items() if parameter.default is parameter.empty or key in values]
            calls = list(product(*(values[key] for key in needed)))
            assert calls, f"the capture has no arguments for {name}"
            for call in calls:
                result = function(**dict(zip(needed, call, strict=True)))
                if isinstance(result, Iterator):
                    list(result)
    NvmeSysfs(root / "sys").scan()
    Sysfs(root / "sys", root / "run/udev/data").attached_disks()
    if transport != "nvme":
        KernelIoCounters(root).command_counts("sda")


@pytest.mark.parametrize("transport", MODULES)
def test_the_readers_open_only_captured_attributes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, transport: str) -> None:
    root, opened = write_capture(tmp_path.resolve(), transport, "working"), set()

    def recording(real):
        def record(path, *args, **kwargs):
            if args[:1] != (os.O_PATH | os.O_CLOEXEC,):  # that only resolves a link
                opened.add(path)
            return real(path, *args, **kwargs)

        return record

    with monkeypatch.context() as patch:
        for module in (os, io, builtins):
            patch.setattr(module, "open", recording(module.open))
        call_every_reader(root, transport)
    files = {os.path.realpath(path) for path in opened}
    # These links lead to another device, and neither a path device nor an interface of the lab has them.
    files = {file for file in files if file.startswith(f"{root}/sys/") and "/slaves/" not in file and "/master/" not in file}
    assert len(files) > 20
    missing = "\n".join(sorted(file.removeprefix(f"{root}") for file in files - captured_files(root)))
    assert not missing, f"Add these to scripts/hostlab/guest/capture_sysfs.py, and run `scripts/lab capture`:\n{missing}"
