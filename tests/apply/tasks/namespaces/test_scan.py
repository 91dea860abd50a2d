"""`rescan` on a host with NVMe never shrinks a namespace or disables a path, and shows no command that would."""

import asyncio
import re
import tempfile
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from apply.cells.tasks import StepState
from apply.tasks.manual_scan import SCAN_COMMAND
from apply.tasks.task import Operation
from tests.apply.tasks.nvme_host import NEW, OLD, nvme_host, wwid

pytestmark = pytest.mark.anyio

_SIZES = st.lists(st.lists(st.sampled_from([OLD, NEW, 0]), min_size=2, max_size=2), min_size=3, max_size=3)


def named_controllers(progress):
    return re.findall(r"nvme ns-rescan /dev/(nvme\d+)", "; ".join(progress.commands))


@given(before=_SIZES, now=_SIZES, read_only=st.booleans(), silent=st.sets(st.just("nvme2")))
@example(before=[[NEW, OLD], [0, OLD], [0, 0]], now=[[NEW, OLD], [OLD, OLD], [0, 0]], read_only=False, silent=set())
@example(before=[[OLD, OLD], [OLD, OLD], [0, 0]], now=[[NEW, OLD], [OLD, OLD], [0, 0]], read_only=False, silent=set())
@example(before=[[OLD, NEW], [OLD, NEW], [0, 0]], now=[[NEW, NEW], [NEW, OLD], [0, 0]], read_only=True, silent=set())
@example(before=[[OLD, OLD], [OLD, 0], [OLD, 0]], now=[[OLD, NEW], [OLD, OLD], [OLD, OLD]], read_only=False, silent=set())
def test_a_scan_does_no_harm(before, now, read_only, silent):
    with tempfile.TemporaryDirectory() as directory:
        host, nvme = nvme_host(Path(directory), controllers=3, namespaces=0, read_only=read_only)
        nvme.array = {f"nvme{number}": {nsid: size for nsid, size in enumerate(sizes, 1) if size} for number, sizes in enumerate(before)}
        nvme.scan(*nvme.array)
        nvme.shrunk = False
        nvme.silent = silent
        for name, sizes in zip(nvme.array, now, strict=True):
            nvme.array[name] |= {nsid: size for nsid, size in enumerate(sizes, 1) if size and nsid in nvme.heads}
        usable = {nsid: nvme.usable(nsid) for nsid in nvme.heads}
        host.lvm = None
        state, progress = asyncio.run(host.run(Operation.RESCAN, namespaces=True))
        nvme.scan(*named_controllers(progress))
        assert state is StepState.DONE and not nvme.shrunk
        assert all(paths <= nvme.usable(nsid) for nsid, paths in usable.items())
        assert (progress.code == "scan-incomplete") == (len([*nvme.scanned, *named_controllers(progress)]) < 3)


async def test_new_namespaces_and_sizes_are_found(tmp_path):
    host, nvme = nvme_host(tmp_path)
    host.lvm = None
    nvme.grow()
    nvme.grow(3)
    state, progress = await host.run(Operation.RESCAN, namespaces=True)
    assert (state, progress.code, progress.message) == (StepState.DONE, "", f"found 1 new namespace: {wwid(3)}")
    assert (nvme.heads, nvme.usable(1), list(progress.found)) == ({1: NEW, 2: OLD, 3: NEW}, {"nvme0", "nvme1"}, [])


async def test_a_task_of_an_earlier_level_only_shows_the_commands(tmp_path):
    host, nvme = nvme_host(tmp_path)
    _, progress = await host.run(Operation.RESCAN)
    assert (nvme.scanned, named_controllers(progress), progress.code) == ([], ["nvme0", "nvme1"], "scan-incomplete")


async def test_the_paths_of_a_map_do_not_grow(tmp_path):
    host, nvme = nvme_host(tmp_path)
    (tmp_path / "sys/module/nvme_core/parameters").mkdir(parents=True)
    (tmp_path / "sys/module/nvme_core/parameters/multipath").write_text("N\n")
    nvme.grow()
    assert ((await host.run(Operation.RESCAN, namespaces=True)).progress.code, nvme.scanned) == ("scan-incomplete", [])


@pytest.mark.parametrize("has_scsi_host", [False, True])
@pytest.mark.parametrize("controllers", [2, 20])
async def test_monitor_mode_shows_the_commands_of_the_live_controllers(tmp_path, has_scsi_host, controllers):
    host, nvme = nvme_host(tmp_path, controllers=controllers + 1, read_only=True)
    nvme.states[f"nvme{controllers}"] = "connecting"
    nvme.write()
    if has_scsi_host:
        (tmp_path / "sys/class/scsi_host/host0").mkdir(parents=True)
    state, progress = await host.run(Operation.RESCAN, namespaces=True)
    expected = {f"nvme ns-rescan /dev/nvme{number}" for number in range(controllers)} | ({SCAN_COMMAND} if has_scsi_host else set())
    assert set("; ".join(progress.commands).split("; ")) == expected and len(progress.commands) <= 4
    assert state is (StepState.MANUAL if has_scsi_host else StepState.DONE)


@pytest.mark.parametrize(("has_grown", "code"), [(False, ""), (True, "scan-incomplete")])
async def test_a_scan_is_incomplete_until_the_paths_have_the_arrays_sizes(tmp_path, monkeypatch, has_grown, code):
    monkeypatch.setattr("apply.host.nvme_controllers.SCAN_SECONDS", 0.001)
    monkeypatch.setattr("apply.host.nvme_controllers._CHECK_SECONDS", 0.001)
    host, nvme = nvme_host(tmp_path)
    nvme.ignores_scans = True
    nvme.grow(size=NEW if has_grown else OLD)
    assert (await host.run(Operation.RESCAN, namespaces=True)).progress.code == code
