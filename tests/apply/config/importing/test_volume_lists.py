"""Import of arrays' lists of serial numbers, and of the output of `pvesm list`."""

import pytest

from apply.config.host_facts import NO_HOST_FACTS
from apply.config.importing.read_file import detect_file_format, read_import_file
from apply.config.model import build_model
from store.errors import UsageError

SERIAL, HEX = "96622A35A07E4A3300011111", b"81GXn]Sox9Aa".hex()
PURE, ONTAP, EUI = f"3624a9370{SERIAL.lower()}", f"3600a0980{HEX}", "26a1b2c3d4e5f60716c9ce900aabbccdd"
LISTS = [
    (f"Name  Size  Source  Created                  Serial\nvm01  2T    -       2024-03-01 10:00:00 CET  {SERIAL}\n", {PURE: "vm01"}),
    (f"Name,Serial Number,Size\nvm01,{SERIAL},2T\n", {PURE: "vm01"}),
    (f"Name Serial\nvm01 {SERIAL}\n", {PURE: "vm01"}),
    (f"Name  Source  Serial\n      origin  {SERIAL}\n", {PURE: None}),
    (f"Name,Serial\nvm01,{EUI[1:]}\n", {EUI: "vm01"}),
    (f"vserver path      serial-hex\n------- ---- ----\nsvm1    /vol/a/b {HEX}\n1 entry was displayed.\n", {ONTAP: None}),
    ("c1::> lun show -fields serial\nvserver path serial\nsvm1 /vol/a/long\n      81GXn]Sox9Aa\n", {ONTAP: None}),
    (f"{HEX}\n", {ONTAP: None}),
    (f"Volid  Format  Type  Size VMID\nsan:0.0.1.scsi-{PURE} raw images 2147483648\n", {PURE: None}),
    (f"san:0.0.1.dm-uuid-mpath-{PURE} raw images 2147483648 100\n", {PURE: None}),
]


def read(text, *visible):
    class Hosts(type(NO_HOST_FACTS)):
        def visible_wwids(self):
            return visible

    changes, notes = read_import_file(detect_file_format(text), text)({}, Hosts(), build_model)
    return {key.removeprefix("wwid/"): options.get("alias") for key, options in changes.items()}, notes


@pytest.mark.parametrize(("text", "luns"), LISTS)
def test_volumes_are_matched_to_visible_luns_and_never_added_otherwise(text, luns):
    assert read(text, PURE, ONTAP, EUI)[0] == luns
    with pytest.raises(UsageError, match="no node sees"):
        read(text, PURE[:-1] + "2")


def test_the_volume_of_another_host_is_skipped_with_its_line():
    luns, notes = read(f"Name,Serial\nvm01,{SERIAL}\nother,{SERIAL[:-1]}2\n", PURE)
    assert luns == {PURE: "vm01"}
    assert [note.line for note in notes if "no node sees" in note.message] == [3]


def test_a_serial_number_of_two_luns_is_rejected():
    with pytest.raises(UsageError, match="more than one LUN"):
        read(f"Name,Serial\nvm01,{SERIAL}\n", PURE, f"3600a0980{SERIAL.lower()}")


@pytest.mark.parametrize("text", [f"Name,Serial,WWN\nvm01,{HEX},{PURE[1:]}\n", f"Name,Serial\nvm01,{PURE}\n"])
def test_a_table_with_wwids_needs_no_visible_lun(text):
    assert read(text)[0] == {PURE: "vm01"}
