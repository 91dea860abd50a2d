"""Import of the output of IBM's `lsvdisk`."""

import contextlib
import textwrap

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.config.importing.read_file import detect_file_format
from store.errors import UsageError
from tests.apply.config.importing.lun_lists import NAMED, UNNAMED, A, B, X, Y, read

Z = "600140500000000C00000000000000A3"
HEADER = (
    "id name IO_group_id IO_group_name status mdisk_grp_id mdisk_grp_name capacity type FC_id FC_name RC_id RC_name vdisk_UID fc_map_count "
    "copy_count fast_write_state se_copy_count RC_change compressed_copy_count parent_mdisk_grp_id parent_mdisk_grp_name formatting "
    "encrypt volume_id volume_name function protocol"
)
TITLES = HEADER.split()
PROMPT = "IBM_FlashSystem:lab:admin>"


def volume(number, name, uid, pool="gold", **cells):
    values = f"{number},{name},0,io_grp0,online,1,{pool},2.00TB,striped,,,,,{uid},0,1,empty,0,no,0,1,{pool},no,no,{number},{name},,scsi"
    return dict(zip(TITLES, values.split(","), strict=True)) | cells


MAIL = volume(0, "mail", X)
WIKI = volume(
    17, "wiki", Y, "many", mdisk_grp_id="many", type="many", FC_id="3", FC_name="fcmap3", capacity="5368709120000000", protocol=""
)
FAST = volume(5, "fast", Z, protocol="nvme")


def concise(volumes, delimiter=" ", header=True, titles=TITLES):
    rows = [list(titles)] * header + [[entry[title] for title in titles] for entry in volumes]
    widths = [max(map(len, column)) if delimiter == " " else 0 for column in zip(*rows, strict=True)]
    return "".join(delimiter.join(map(str.ljust, row, widths)) + "\n" for row in rows)


def detailed(volumes, delimiter=" ", titles=TITLES):
    copy = f"\ncopy_id{delimiter}0\nstatus{delimiter}online\n"
    return "".join("".join(f"{title}{delimiter}{entry[title]}\n" for title in titles) + copy for entry in volumes)


@pytest.mark.parametrize("delimiter", " :,;\t|!")
@pytest.mark.parametrize("view", [concise, lambda *arguments: concise(*arguments, header=False), detailed])
def test_each_view_gives_the_scsi_volumes_and_the_reason_for_the_others(view, delimiter):
    text = f"{PROMPT}lsvdisk\n{view([MAIL, FAST, WIKI], delimiter)}{PROMPT}\n"
    aliases, (note,) = read(text)
    assert aliases == NAMED and "'fast' is skipped: it is mapped over NVMe" in note.message
    assert Z in text.split("\n")[note.line - 1]


@pytest.mark.parametrize("header", [True, False])
def test_an_older_version_has_fewer_columns(header):
    assert read(concise([MAIL, WIKI], header=header, titles=TITLES[:16])) == (NAMED, ())


@pytest.mark.parametrize("delimiter", " :")
def test_a_pool_or_a_volume_may_be_named_nvme(delimiter):
    text = concise(
        [volume(0, "nvme", X), volume(1, "wiki", Y, "nvme", protocol=""), volume(2, "scsi", Z, "nvme", protocol="nvme")], delimiter
    )
    assert read(text)[0] == {A: "nvme", B: "wiki"}


def test_no_part_of_a_name_with_spaces_becomes_an_alias():
    aliases, (note,) = read(concise([MAIL, volume(1, "wiki 2 old", Y, "slow pool")]))
    assert aliases == {A: "mail", B: None} and "contains a space" in note.message


@pytest.mark.parametrize("view", [concise, detailed])
@pytest.mark.parametrize("uid", [Y[:-1], f"{Y}0", Y[:16], "5" + Y[1:16], "6.00141E+31", "", f"{Y} {Z}"])
def test_a_volume_without_one_complete_uid_is_skipped_with_a_warning(view, uid):
    aliases, (note,) = read(view([MAIL, volume(1, "wiki", uid)]))
    assert aliases == {A: "mail"} and note.severity == "warning"


@pytest.mark.parametrize("titles", [("name", "vdisk_UID"), ("vdisk_UID", "name"), ("vdisk_UID",)])
def test_names_without_their_id_are_not_paired_with_uids(titles):
    aliases, notes = read(detailed([MAIL, WIKI], titles=titles))
    assert aliases == UNNAMED and [note.code for note in notes] == ["import-name"] * 2


def test_the_rest_of_a_detailed_view_does_not_belong_to_the_volume_above():
    text = detailed([MAIL]) + detailed([FAST], titles=("id", "name", "protocol")) + detailed([WIKI])
    assert read(text)[0] == NAMED


def test_a_wrapped_listing_is_refused_with_the_remedy():
    text = "\n".join(part for line in concise([MAIL, WIKI]).splitlines() for part in textwrap.wrap(line, 80))
    with pytest.raises(UsageError, match="line 6: no row has") as caught:
        read(text)
    assert "lsvdisk -delim :" in caught.value.hint


def test_a_uid_on_a_line_of_its_own_is_reported():
    aliases, notes = read(concise([MAIL, WIKI], ":").replace(Y, f"\n{Y}"))
    assert aliases == {A: "mail"} and [note.line for note in notes] == [3, 4]


def test_the_protocol_of_a_wrapped_row_counts():
    assert read(concise([MAIL, FAST, WIKI]).replace(" nvme", "\nnvme"))[0] == NAMED


@given(st.integers(20, 400), st.sampled_from(" :"))
def test_cutting_or_wrapping_lines_never_gives_a_wrong_wwid_or_alias(width, delimiter):
    lines = concise([MAIL, WIKI], delimiter).splitlines()
    for parts in ([line[:width] for line in lines], [line[at : at + width] for line in lines for at in range(0, len(line), width)]):
        text = "\n".join(parts)
        if detect_file_format(text) is not None:
            with contextlib.suppress(UsageError):
                assert read(text)[0].items() <= NAMED.items() | UNNAMED.items()


def test_a_selection_of_columns_keeps_the_meaning_of_the_protocol():
    text = concise([MAIL, FAST, WIKI], ";", titles=("protocol", "vdisk_UID", "name"))
    aliases, notes = read(text)
    assert aliases == NAMED and "mapped over NVMe" in notes[-1].message
    assert len(read(text.replace("vdisk_UID", "WWID"))[0]) == 3


def test_other_tables_are_not_taken_for_lsvdisk():
    aliased = concise([MAIL | {"Alias": "post"}], ",", titles=[*TITLES, "Alias"])
    assert read(aliased)[0] == {A: "post"}
    assert read(f"1,gold,0,mail,online,4,{X}\n2,gold,0,wiki,online,4,{Y}\n")[0] == NAMED
    assert detect_file_format(f"id:name:SCSI_id:vdisk_id:vdisk_name:vdisk_UID\n0:pve1:0:4:mail:{X}\n") is None
    assert detect_file_format("".join(f"{value}\n" for value in MAIL.values())) is None
