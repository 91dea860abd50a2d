"""Parsing of Proxmox VE's storage.cfg: the properties that are read, and those that never are."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.syntax.storage_cfg import (
    BLOCK_TYPES,
    PROXMOX_TYPES,
    READ_PROPERTIES,
    ProxmoxStorage,
    lun_link,
    namespace_in_base,
    read_storage_cfg,
    wwid_in_base,
)
from store.limits import limit

PLAIN = """\
dir: local
\tpath /var/lib/vz
\tcontent iso,backup

lvmthin: local-lvm
\tthinpool data
\tvgname pve
\tcontent rootdir,images

iscsi: san
\tportal 192.0.2.10
\ttarget iqn.2001-05.com.example:a
\tcontent none

lvm: vmdata
\tvgname vmdata
\tbase san:0.0.1.dm-uuid-mpath-3624a9370e92ace0b12e941bf000cb4d5
\tshared 1
\tnodes pve1,pve2

cifs: files
\tserver 192.0.2.20
\tshare backup
\tpassword hunter2
\tdisable
"""


def test_the_properties_that_are_read() -> None:
    local, thin, san, vmdata, files = read_storage_cfg(PLAIN).storages
    assert local == ProxmoxStorage("dir", "local", 1)
    assert thin == ProxmoxStorage("lvmthin", "local-lvm", 5, vgname="pve")
    assert san == ProxmoxStorage("iscsi", "san", 10, portal="192.0.2.10", target="iqn.2001-05.com.example:a", shared=True)
    assert vmdata.base == "san:0.0.1.dm-uuid-mpath-3624a9370e92ace0b12e941bf000cb4d5"
    assert (vmdata.shared, vmdata.nodes, vmdata.disable) == (True, frozenset({"pve1", "pve2"}), False)
    assert files == ProxmoxStorage("cifs", "files", 21, disable=True)


@pytest.mark.parametrize(
    ("text", "ids"),
    [
        ("lvm: ab\n vgname x\n   \nlvm: cd\n vgname y\n", ["ab"]),  # blanks are no empty line
        ("lvm: ab\n vgname x\n0\nlvm: cd\n vgname y\n", ["ab", "cd"]),
        ("# a comment\n\nLVM:ab\n  # another\n vgname x\n\n\n\nlvm: cd", ["ab", "cd"]),
        ("lvm ab\n vgname x\n\nlvm: c d\n\nlvm: 1x\n\nlvm: ef\n", ["ef"]),
        ("password: hunter2\n\nlvm: ab\n", ["ab"]),  # a line that slipped to the left is no section
        ("lvm: ab\n vgname one\n\nlvm: cd\n\nlvm: ab\n vgname two\n", ["cd", "ab"]),
        ("", []),
    ],
)
def test_sections_as_proxmox_reads_them(text: str, ids: list[str]) -> None:
    assert [storage.id for storage in read_storage_cfg(text).storages] == ids


def test_the_first_property_and_the_last_section_count() -> None:
    [storage] = read_storage_cfg("lvm: ab\n vgname one\n\nlvm: ab\n vgname two\n vgname three\n").storages
    assert (storage.vgname, storage.line) == ("two", 4)


def test_a_missing_empty_line_is_reported() -> None:
    found = read_storage_cfg("lvm: ab\n vgname one\nlvm: cd\n vgname two\n nodes pve2\n")
    assert [storage.vgname for storage in found.storages] == ["one"]
    assert found.swallowed == (3,)


@pytest.mark.parametrize(
    ("line", "disabled"),
    [("disable", True), ("disable 1", True), ("disable Yes", True), ("disable 0", False), ("disable no", False), ("disable maybe", False)],
)
def test_flags(line: str, disabled: bool) -> None:
    [storage] = read_storage_cfg(f"lvm: ab\n\t{line}\n").storages
    assert storage.disable is disabled


def test_bounds() -> None:
    many = "".join(f"lvm: a{number}b\n\n" for number in range(limit("storage_cfg_storages") + 5))
    assert len(read_storage_cfg(many).storages) == limit("storage_cfg_storages")
    assert read_storage_cfg("\n" * limit("storage_cfg_bytes") + "lvm: ab\n").storages == ()


_WORDS = st.text(st.characters(min_codepoint=33, max_codepoint=126), min_size=1, max_size=12)


@given(st.binary(max_size=200) | st.text(max_size=200))
def test_any_text_is_read(text: str | bytes) -> None:
    for storage in read_storage_cfg(text).storages:
        assert storage.type in PROXMOX_TYPES


@given(
    st.lists(
        st.tuples(
            st.sampled_from(sorted(PROXMOX_TYPES)),
            st.dictionaries(st.sampled_from(["password", "username", "comment", "options", "keyring", "fingerprint"]), _WORDS),
            st.sampled_from(["\t", "  "]),
        ),
        max_size=6,
    )
)
def test_no_other_property_is_read(sections: list[tuple[str, dict[str, str], str]]) -> None:
    """Every storage is found, and the result contains no part of any other property."""
    text = "".join(
        f"{kind}: store{number}\n" + "".join(f"{indent}{key} SECRET{value}\n" for key, value in options.items()) + "\n"
        for number, (kind, options, indent) in enumerate(sections)
    )
    found = read_storage_cfg(text)
    assert [(storage.type, storage.id) for storage in found.storages] == [(kind, f"store{n}") for n, (kind, *_) in enumerate(sections)]
    assert "SECRET" not in repr(found)


@given(
    st.dictionaries(
        st.sampled_from([name for name in READ_PROPERTIES if name not in ("nodes", "shared", "disable", "managed-multipath", "portals")]),
        _WORDS,
    ),
    st.booleans(),
)
def test_written_sections_are_read_back(options: dict[str, str], reverse: bool) -> None:
    lines = [f"\t{key} {value}" for key, value in options.items()]
    [storage] = read_storage_cfg("\n".join(["lvm: ab", *(reversed(lines) if reverse else lines)])).storages
    assert all(getattr(storage, key.replace("-", "_")) == value for key, value in options.items())
    assert storage.type in BLOCK_TYPES


def test_a_password_that_looks_like_a_header_is_listed_by_its_line_only() -> None:
    found = read_storage_cfg("lvm: ab\n\npassword: hunter2\n")
    assert [skipped.line for skipped in found.skipped] == [3] and "hunter2" not in repr(found)


def test_storages_beyond_the_bounds_are_listed() -> None:
    most = limit("storage_cfg_storages")
    many = "".join(f"lvm: a{number}b\n\n" for number in range(most + 1))
    assert [skipped.line for skipped in read_storage_cfg(many).skipped] == [2 * most + 1]
    [rest] = read_storage_cfg("lvm: ab\n\n#" + "x" * limit("storage_cfg_bytes") + "\nlvm: cd\n").skipped
    assert rest.line == 3 and "the rest of the file" in rest.message


NQN = "nqn.2010-06.com.example:array1"


def test_an_nvmeof_storage_has_its_nodes_its_subsystem_and_its_portals() -> None:
    text = f"nvmeof: fabric\n\tsubsysnqn {NQN}\n\tportals 192.0.2.10,[2001:db8::1]:4421,array\n\tnodes n1\n"
    [storage] = read_storage_cfg(text).storages
    assert storage.shared and storage.portals == ("192.0.2.10:4420", "[2001:db8::1]:4421")
    assert storage.subsysnqn == NQN
    assert storage.is_enabled_on(["n1"]) and not storage.is_enabled_on(["n2"])
    assert not read_storage_cfg(f"{text}\tdisable\n").storages[0].is_enabled_on(["n1"])


@pytest.mark.parametrize("wwid", ["eui.00a0b0c0d0e0f001", "uuid.5e1f0000-0000-4000-8000-000000000001"])
def test_the_volume_of_a_namespace_is_its_link_and_no_lun_with_a_map(wwid: str) -> None:
    base = f"fabric:nvme-{wwid}"
    assert (lun_link(base), namespace_in_base(base), wwid_in_base(base)) == (f"nvme-{wwid}", wwid, "")
    assert lun_link("local:nvme-backup.raw") == namespace_in_base("san:0.0.1.scsi-3600a098038314353763f505349676e35") == ""
