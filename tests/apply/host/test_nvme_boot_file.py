"""The list of the controllers that the boot connects."""

import shutil
import subprocess
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.host.nvme_boot_file import NVME_BOOT_FILE, BootEntry, add_boot_entry, read_boot_entries, remove_entry_command
from apply.options.portals import SUBSYSTEM_NAME

NQN = "nqn.2001-05.com.example:db"
A, B = BootEntry(NQN, "10.0.0.1:4420", 120), BootEntry(NQN, "[2001:db8::1]:4421", -1)
NAMES = st.from_regex(SUBSYSTEM_NAME, fullmatch=True) | st.text(r"a.*[]\/^$'`&+?(){}|", min_size=1, max_size=3).map("nqn.".__add__)
ENTRIES = st.builds(BootEntry, NAMES, st.sampled_from([A.portal, B.portal, "10.0.0.1:442", "10.0.0.11:4420"]), st.integers(-1, 600))


def file_in(root: Path) -> Path:
    file = root / NVME_BOOT_FILE.lstrip("/")
    file.parent.mkdir(parents=True, exist_ok=True)
    return file


def test_the_first_format_is_read(tmp_path: Path) -> None:
    shutil.copy(Path(__file__).parents[2] / "data/golden/nvme_boot-1/pathmesh-nvme", file_in(tmp_path))
    assert read_boot_entries(tmp_path) == [A, B]


def test_an_entry_is_written_once_and_its_waiting_time_is_updated(tmp_path: Path) -> None:
    shorter = A._replace(fast_io_fail_tmo=30)
    assert [add_boot_entry(tmp_path, entry) for entry in (A, B, A, shorter)] == [True, True, False, True]
    assert read_boot_entries(tmp_path) == [shorter, B]


def test_the_lines_of_an_admin_are_kept(tmp_path: Path) -> None:
    lines = b"# caf\xe9\n\nnqn.x array.example.com 4420 5\n nqn.y\t10.0.0.9 4420 5 later"
    file_in(tmp_path).write_bytes(lines)
    add_boot_entry(tmp_path, A)
    assert file_in(tmp_path).read_bytes().startswith(lines + b"\n")
    assert read_boot_entries(tmp_path) == [BootEntry("nqn.y", "10.0.0.9:4420", 5), A]


def test_an_unreadable_file_is_not_replaced(tmp_path: Path) -> None:
    file = file_in(tmp_path)
    file.symlink_to(file)
    with pytest.raises(OSError, match="symbolic links"):
        add_boot_entry(tmp_path, A)
    assert file.is_symlink()


@pytest.mark.parametrize("nqn", ["nqn.a 10.6.6.6 4420 1", "nqn.a\nnqn.b", "nqn.a,hostnqn=nqn.b", "--help"])
def test_a_name_cannot_add_a_field_or_a_line(tmp_path: Path, nqn: str) -> None:
    with pytest.raises(ValueError, match="not a valid entry"):
        add_boot_entry(tmp_path, A._replace(nqn=nqn))


@given(st.lists(ENTRIES, min_size=1, max_size=5, unique_by=lambda entry: entry[:2]))
def test_the_printed_command_removes_only_its_entry(tmp_path_factory: pytest.TempPathFactory, entries: list[BootEntry]) -> None:
    root = tmp_path_factory.mktemp("host")
    for entry in entries:
        add_boot_entry(root, entry)
    assert read_boot_entries(root) == entries
    command = remove_entry_command(entries[0].nqn, entries[0].portal)
    subprocess.run(["sh", "-c", command.replace(NVME_BOOT_FILE, str(file_in(root)))], check=True)
    assert read_boot_entries(root) == entries[1:]
