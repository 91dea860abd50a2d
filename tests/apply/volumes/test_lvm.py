"""LVM operations, with shell scripts in place of the host's programs."""

import json
from pathlib import Path
from typing import Any

import pytest

from apply.host.run_command import PROGRAM_SEARCH_PATH, HostProgramRunner
from apply.volumes.lvm import PLAIN_REPORT, Lvm
from apply.volumes.signatures import read_signatures
from apply.volumes.vg_report import PVS_FIELDS
from scripts.cluster.patience import patient
from store.errors import UnavailableError

pytestmark = pytest.mark.anyio


@pytest.fixture
def host(tmp_path: Path) -> Any:
    """Return a factory that installs fake programs, as in `host(lvm=script)`. Each call is logged as a line in `calls`."""

    def make(**scripts: str) -> Lvm:
        for name, script in scripts.items():
            (tmp_path / name).write_text(f'#!/bin/sh\necho "{name} $*" >> {tmp_path}/calls\n{script}\n')
            (tmp_path / name).chmod(0o755)
        return Lvm(HostProgramRunner(f"{tmp_path}:{PROGRAM_SEARCH_PATH}"), tmp_path)

    return make


def calls(directory: Path) -> list[str]:
    return (directory / "calls").read_text().splitlines()


@pytest.mark.parametrize(("version", "more"), [("2.03.11(2)", ""), ("2.03.16(2)", ",vg_autoactivation"), ("?", "")])
async def test_the_report(host: Any, tmp_path: Path, version: str, more: str) -> None:
    row = dict.fromkeys(PVS_FIELDS, "") | {"pv_name": "/dev/dm-0", "pv_major": "253", "pv_minor": "0"}
    row |= dict.fromkeys(("vg_size", "vg_free", "vg_missing_pv_count", "lv_count"), "0")
    (tmp_path / "out").write_text(json.dumps({"report": [{"pv": [row]}]}))
    device = tmp_path / "sys/dev/block/253:0/dm"
    device.mkdir(parents=True)
    (device / "uuid").write_text("mpath-361\n")
    lvm = host(lvm=f'if [ "$1" = version ]; then echo "  LVM version:     {version} (2022-05-18)"; else cat {tmp_path}/out; fi')
    report = await lvm.report()
    assert [(d.name, d.kind, d.wwid) for d in report.devices] == [("/dev/dm-0", "map", "361")]
    await lvm.report()
    asked = f"lvm pvs --config {PLAIN_REPORT} --reportformat json --all --units b --nosuffix -o {','.join(PVS_FIELDS)}{more}"
    assert calls(tmp_path) == ["lvm version", asked, asked]


AUTOMATIC = dict.fromkeys(("vg_tags", "lv_tags", "lv_skip_activation"), "") | {"vg_name": "vg", "lv_name": "a"}
AUTOMATIC |= dict.fromkeys(("vg_autoactivation", "lv_autoactivation"), "enabled")


@pytest.mark.parametrize(
    ("version", "volumes", "listed", "at_boot"),
    [
        ("2.03.16", [], 5, False),
        ("2.03.16", [{"lv_autoactivation": ""}, {"lv_autoactivation": ""}], 5, False),
        ("2.03.16", [{"lv_autoactivation": ""}, {"lv_autoactivation": "enabled"}], 5, True),
        ("2.03.16", [AUTOMATIC], 0, False),
        ("2.03.11", [{"lv_name": "a"}], 5, True),
    ],
)
async def test_activation_at_boot_is_detected(host: Any, tmp_path: Path, version: str, volumes: Any, listed: int, at_boot: bool) -> None:
    (tmp_path / "out").write_text(json.dumps({"report": [{"lv": volumes}]}))
    script = f"case $1 in version) echo LVM version: {version};; lvs) cat {tmp_path}/out;; lvmconfig) exit {listed};; esac"
    assert await host(lvm=script).activated_at_boot("vg") is at_boot


async def test_an_invalid_volume_list(host: Any) -> None:
    with pytest.raises(UnavailableError) as caught:
        await host(lvm="echo '{}'").activated_at_boot("vg")
    assert caught.value.code == "lvm-garbage"


async def test_the_arguments_passed_to_lvm(host: Any, tmp_path: Path) -> None:
    lvm = host(lvm="cat")
    assert await lvm.is_installed()
    await lvm.vgcreate("vg", "/dev/x")
    await lvm.vgcreate("vg2", "/dev/y", autoactivate=False)
    await lvm.pvresize("/dev/x")
    await lvm.activate("vg")
    await lvm.deactivate("vg")
    await lvm.activate("vg", ("a", "b"))
    await lvm.deactivate("vg", ("a",))
    assert calls(tmp_path) == [
        "lvm vgcreate vg /dev/x --config global/wait_for_locks=0",
        "lvm vgcreate --setautoactivation n vg2 /dev/y --config global/wait_for_locks=0",
        "lvm pvresize /dev/x --config global/wait_for_locks=0",
        "lvm vgchange --activate y vg",
        "lvm vgchange --activate n vg",
        "lvm lvchange --activate y vg/a vg/b",
        "lvm lvchange --activate n vg/a",
    ]
    assert not any(word in " ".join(calls(tmp_path)) for word in ("--yes", "-y ", "--force", "-f "))


async def test_lvm_errors_are_reported(host: Any) -> None:
    lvm = host(lvm='echo "  WARNING: x" >&2; echo "  Volume group vg not found" >&2; exit 5')
    with pytest.raises(UnavailableError) as caught:
        await lvm.activate("vg")
    assert (caught.value.code, caught.value.message) == ("lvm-failed", "lvm vgchange: Volume group vg not found")


async def test_a_modifying_command_is_not_killed(host: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("apply.volumes.lvm.CHANGE_SECONDS", 0.2)
    monkeypatch.setattr("apply.volumes.lvm.REPORT_SECONDS", 5.0)
    lvm = host(lvm=f"while [ ! -e {tmp_path}/go ]; do sleep 0.05; done; touch {tmp_path}/done")
    with pytest.raises(UnavailableError) as caught:
        await lvm.vgcreate("vg", "/dev/x")
    assert caught.value.code == "program-timeout" and "and is still running" in caught.value.message
    (tmp_path / "go").touch()
    [process] = lvm._programs._overdue["lvm"]
    assert process.wait(patient(20)) == 0 and (tmp_path / "done").exists(), "the command finishes without being killed"


async def test_a_host_without_lvm(tmp_path: Path) -> None:
    lvm = Lvm(HostProgramRunner(str(tmp_path)))
    assert not await lvm.is_installed()
    with pytest.raises(UnavailableError) as caught:
        await lvm.report()
    assert caught.value.code == "program-missing"


async def signature_types(lvm: Lvm, device: str) -> tuple[str, ...]:
    return tuple(signature.type for signature in await read_signatures(lvm._programs, device))


@pytest.mark.parametrize(
    ("output", "found"),
    [
        ('{"signatures": []}', ()),
        ('{"signatures": [{"type": "gpt"}, {"type": "PMBR"}, {"type": "gpt"}]}', ("gpt", "PMBR")),
    ],
)
async def test_signatures(host: Any, tmp_path: Path, output: str, found: tuple[str, ...]) -> None:
    lvm = host(blockdev="echo 10737418240", dd="", wipefs=f"echo '{output}'")
    assert await signature_types(lvm, "/dev/x") == found
    assert calls(tmp_path) == [
        "blockdev --getsize64 /dev/x",
        "dd if=/dev/x of=/dev/null bs=1048576 iflag=direct count=4",
        "dd if=/dev/x of=/dev/null bs=1048576 iflag=direct skip=10236",
        "dd if=/dev/x of=/dev/null bs=1048576 iflag=nocache count=0",
        "wipefs --no-act --json --output TYPE,UUID,LABEL /dev/x",
    ]


READABLE = {"blockdev": "echo 1000", "dd": "", "wipefs": """echo '{"signatures": []}'"""}


async def test_a_small_device_is_read_from_its_beginning(host: Any, tmp_path: Path) -> None:
    assert await signature_types(host(**READABLE), "/dev/x") == ()
    assert calls(tmp_path)[2].endswith(" skip=0")


@pytest.mark.parametrize(
    ("program", "script"),
    [
        *(("wipefs", script) for script in ("", "echo nonsense", "echo '{}'", "echo '{\"signatures\": 5}'", "echo '[]'")),
        *((name, "echo no such device >&2; exit 1") for name in READABLE),
        *(("blockdev", script) for script in ("", "echo 0", "echo -1", "echo x")),
        ("dd", 'case "$*" in *count=*) echo "Input/output error" >&2; exit 1;; esac'),
        ("dd", 'case "$*" in *skip=*) echo "Input/output error" >&2; exit 1;; esac'),
        ("dd", "kill -9 $$"),
    ],
)
async def test_a_device_that_cannot_be_probed_does_not_count_as_empty(host: Any, program: str, script: str) -> None:
    with pytest.raises(UnavailableError) as caught:
        await signature_types(host(**READABLE | {program: script}), "/dev/x")
    assert caught.value.code == "probe-failed" and "/dev/x" in caught.value.message and caught.value.hint


async def test_the_programs_of_this_host_read_an_empty_device(host: Any, tmp_path: Path) -> None:
    """A file replaces the device. This checks that the real programs accept the options, and their output for an empty device."""
    disk = tmp_path / "disk"
    with disk.open("wb") as file:
        file.truncate(6 * 2**20)
    lvm = host(blockdev=f"echo {6 * 2**20}")
    if not all([await lvm._programs.has(name) for name in ("dd", "wipefs", "mkswap")]):
        pytest.skip("needs dd, wipefs and mkswap")
    try:
        assert await signature_types(lvm, str(disk)) == ()
    except UnavailableError as fault:
        if "Invalid argument" in fault.message:
            pytest.skip("this file system cannot be read past the cache")
        raise
    assert not (await lvm._programs.run("mkswap", str(disk), seconds=10)).status
    assert await signature_types(lvm, str(disk)) == ("swap",)
