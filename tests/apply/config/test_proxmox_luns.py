"""The LUNs of Proxmox VE's own multipath configuration, as expectations and as an import."""

import pytest

from apply.cells.storage import RequestedLun
from apply.config.expected_nodes import expected_nodes
from apply.config.host_facts import NoHostFacts
from apply.config.importing.own_format import ImportedSections
from apply.config.importing.read_file import FileFormat, detect_file_format, read_import_file
from apply.config.model import build_model
from apply.config.proxmox_luns import expected_with_requested, model_with_requested, requested_on_host
from apply.syntax.multipath_cfg import read_multipath_cfg
from apply.syntax.storage_cfg import read_storage_cfg

A, B = "3600140500000000a0000000000000001", "3600140500000000b0000000000000002"
ENTRY = f"wwid: {A}\n\talias ledger\n\tno-path-retry 9\n\tnodes n1,N2\n\tpaths-expected 4\n\n"
TARGET = "iscsi: san\n\tportal 192.0.2.1\n\ttarget iqn.2001-05.com.example:a\n\tcontent none\n"


def imported(text: str, kind: FileFormat) -> tuple[object, list[str]]:
    assert detect_file_format(text) is kind
    importer = read_import_file(kind, text)
    assert not isinstance(importer, ImportedSections)
    changes, notes = importer({}, NoHostFacts(), build_model)
    return changes, [note.message for note in notes]


@pytest.mark.parametrize(("host", "wwids"), [("n2", [A, B]), ("n3", [B])])
def test_an_entry_applies_to_its_nodes_or_to_all(host: str, wwids: list[str]) -> None:
    assert sorted(requested_on_host(read_multipath_cfg(f"{ENTRY}wwid: {B}\n").luns, (), [host])) == wwids


@pytest.mark.parametrize(
    ("options", "wwids"),
    [("", []), ("\tmanaged-multipath 0\n", []), ("\tmanaged-multipath 1\n", [A]), ("\tmanaged-multipath 1\n\tnodes n2\n", [])],
)
def test_a_base_volume_is_requested_if_its_target_has_managed_multipath(options: str, wwids: list[str]) -> None:
    storages = read_storage_cfg(f"{TARGET}{options}\nlvm: vm\n\tvgname vm\n\tbase san:0.0.1.dm-uuid-mpath-{A}\n").storages
    assert list(requested_on_host((), storages, ["n1"])) == wwids


def test_configured_luns_keep_their_names() -> None:
    model = build_model({f"wwid/{A}": {"alias": "db"}}, {})
    luns = model_with_requested(model, {"n1": {A: RequestedLun("other", 4), B: RequestedLun("db")}}).luns
    assert [(lun.alias, lun.configured, lun.proxmox_paths) for lun in luns.values()] == [("db", True, 4), (None, False, 0)]
    assert list(model.luns) == [A]


@pytest.mark.parametrize(("options", "nodes"), [(None, {"n1"}), ({}, {"n1"}), ({"nodes": "n2"}, {"n2"}), ({"disable": "1"}, set())])
def test_the_configuration_decides_the_nodes_if_it_specifies_them(options: dict[str, str] | None, nodes: set[str]) -> None:
    model = build_model({} if options is None else {f"wwid/{A}": options}, {})
    expected = expected_with_requested(model, expected_nodes(model, ["n1", "n2"])[0], {"n1": {A: RequestedLun()}})
    assert expected[A].nodes == nodes


def test_the_import_translates_paths_expected_and_lists_what_it_skips() -> None:
    changes, notes = imported(ENTRY.replace("N2", "n2") + f"wwid: {B}\n\talias mpatha\n\tfuture 1\n", FileFormat.MULTIPATH_CFG)
    assert changes == {f"wwid/{A}": {"alias": "ledger", "no-path-retry": "9", "nodes": "n1,n2", "expected-paths": "4"}, f"wwid/{B}": {}}
    assert [note.partition(" is skipped")[0] for note in notes] == ["line 7, column 1: alias", "line 9, column 1: 'future'"]


def test_a_pathmesh_file_with_a_misspelled_option_is_not_read_as_multipath_cfg() -> None:
    assert detect_file_format(f"wwid: {A}\n\tmin-paths 1\n\tpaths-expected 4\n") is FileFormat.SECTION_CONFIG


def test_the_import_of_storage_cfg_translates_managed_multipath() -> None:
    changes, _ = imported(f"{TARGET}\tmanaged-multipath 1\n", FileFormat.STORAGE_CFG)
    assert changes == {"storage/san": {"type": "iscsi", "target": "iqn.2001-05.com.example:a", "portals": "192.0.2.1", "multipath": "1"}}


@pytest.mark.parametrize(
    ("link", "wwids"),
    [
        (f"scsi-{A}", [A]),
        ("dm-uuid-mpath-1IET_00010001", ["1IET_00010001"]),
        ("scsi-SPURE_FlashArray_C5A1E3F2B7D84C0000011003", []),
        ("scsi-1LIO-ORG_disk1", []),
        ("scsi-0QEMU_QEMU_HARDDISK_1", []),
    ],
)
def test_a_base_names_a_lun_only_if_its_link_contains_the_wwid(link: str, wwids: list[str]) -> None:
    text = f"{TARGET}\tmanaged-multipath 1\n\nlvm: vm\n\tvgname vm\n\tbase san:0.0.1.{link}\n"
    assert list(requested_on_host((), read_storage_cfg(text).storages, ["n1"])) == wwids
    changes, _ = imported(text, FileFormat.STORAGE_CFG)
    assert ("'base'" in str(changes)) == bool(wwids)
