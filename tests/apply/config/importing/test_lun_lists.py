"""Import of LUN lists: columns of WWIDs, tables, and the output of `multipath -ll`."""

import csv
import io
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.config.importing.read_file import FileFormat, detect_file_format
from apply.config.importing.table_columns import is_quantity
from store.errors import UsageError
from store.limits import limit
from tests.apply.config.importing.lun_lists import NAMED, UNNAMED, A, B, X, Y, read

PATHS = (
    "size=200G features='0' hwhandler='1 alua' wp=rw\n`-+- policy='service-time 0' prio=50 status=active\n  `- 7:0:0:3 sdk 8:160 active\n"
)


@pytest.mark.parametrize(
    "text",
    [
        f"Name,WWN,Size\r\nmail,{X},200 GB\r\nwiki,{Y},50 GB\r\n",
        f"Name;WWN\nmail;naa.{X}\nwiki;naa.{Y}\n",
        f"{X}\tmail\n{Y}\twiki\n",
        f"mail\t{A}\nwiki\t{B}\n",
        f"mail {X}\nwiki {Y}\n",
        f"name wwid\nmail {A}\nwiki {B}\n",
        f"wwid\tname\n{A}\tmail\n{B}\twiki\n",
        f"Array: flash01\n\n#,Host name,Volume name,WWN\n1,pve1,mail,{X}\n2,pve2,mail,{X}\n3,pve1,wiki,{Y}\nTotal,,,\n",
        f"Name;Alias;Host WWPN;WWN\nv1;mail;21:00:00:24:ff:00:00:01;{X}\nv2;wiki;21:00:00:24:ff:00:00:01;{Y}\n",
        f"1,gold,mail,{X},online,2026-01-02\n2,gold,wiki,{Y},offline,2026-01-03\n",
        f"| WWN | Name |\n|--|--|\n| `{X}` | mail |\n| `{Y}` | wiki |\n",
        f"Pool  Volume Name  Size    WWN\n----  ----\ngold  mail         200 GB  {X}\niron  wiki         1.5 TB  {Y}\n",
        f'Name,Comment,WWN\nmail,"two,\nlines",{X}\nwiki,,{Y}\n',
        f'Name,WWN,Comment\nmail,{X},"unclosed\nwiki,{Y},x\n',
        f"Name;WWN;Größe\nmail;{X};1,5 TB\nwiki;{Y};2 TB\n".encode("cp1252"),
        f"Name\tWWN\r\nmail\t{X}\r\nwiki\t{Y}\r\n".encode("utf-16"),
        f"mail,624A9370E92ACE0B12E941BF,{X}\nwiki,624A9370E92ACE0B12E941C0,{Y}\n",
        f"root@pve1:~# multipath -ll\nmail ({A}) dm-3 PURE,FlashArray\n{PATHS}wiki ({B}) dm-4 PURE,FlashArray\n{PATHS}",
        f"mail ({A}) dm-3 HP,LOGICAL VOLUME\nwiki ({B}) dm-4 HP,LOGICAL VOLUME\n",
    ],
)
def test_names_become_aliases(text):
    assert read(text)[0] == NAMED


@pytest.mark.parametrize(
    "text",
    [
        f"{A}\n{B}\n",
        f"wwid\n{A}\n{B}\n",
        f"1 {A}\n2 {B}\n",
        f"{A} 107374182400\n{B} 214748364800\n",
        f"{X}\t200G\n{Y}\t1.5TiB\n",
        f"LUN,WWN\n1,{X}\n2,{Y}\n",
        f"Name,WWN\n200GB,{X}\n7,{Y}\n",
        f"Host,WWN\npve1,{X}\npve2,{Y}\n",
        f"Name,Origin,WWN\n,a,{X}\n-,b,{Y}\n",
        f"mpatha ({A}) dm-3 PURE,FlashArray\n{PATHS}{B} dm-4 PURE,FlashArray\n{PATHS}",
    ],
)
def test_numbers_sizes_hosts_and_generated_names_do_not_become_aliases(text):
    assert read(text)[0] == UNNAMED


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (f"mail,gold,{X}\nwiki,iron,{Y}\n", "line 1: more than one column could contain the names: 1, 2"),
        (f"Source,Copy\n{X},{Y}\n", "line 2: more than one column contains WWIDs: 1, 2"),
        (f"mail,{X}\n{Y},wiki\n", "line 1: more than one column contains WWIDs"),
        ("Name,WWPN\nct0,52:4a:93:70:00:00:00:01\n", r"line 1: column 2 \('WWPN'\) identifies ports or hosts"),
        (f"Name,WWN\nmail,{X}\nwiki,{A}\n", f"line 3: LUN {A} is named 'wiki' here, but 'mail' in line 2"),
        (f"Name,WWN\nmail,{X}\nmail,{Y}\n", "line 3: the name 'mail' belongs to a different LUN in line 2"),
        (f"WWN  Name  Pool\n{X}  mail  gold\n{Y}        iron\n", "line 3: this row has 2 columns, but line 2 has 3"),
        (f"WWN,Comment,Name\n{X},old,slow,mail\n", "line 2: this row has 4 columns, but line 1 has 3"),
    ],
)
def test_an_ambiguous_table_is_refused_with_the_reason(text, reason):
    with pytest.raises(UsageError, match=reason) as caught:
        read(text)
    assert caught.value.code == "ambiguous-table" and caught.value.hint


@pytest.mark.parametrize("bad", [Y[:-1], Y[:20], Y.replace("C", "O"), "6.00141E+31", "to follow", ""])
@pytest.mark.parametrize("line", [2, 3])
def test_a_row_without_a_valid_wwid_is_skipped_with_a_warning(bad, line):
    rows = ["Name,WWN", f"mail,{X}"]
    rows.insert(line - 1, f"wiki,{bad}")
    aliases, notes = read("\n".join(rows))
    assert aliases == {A: "mail"} and [note.line for note in notes if note.severity == "warning"] == [line]


def test_a_list_without_any_valid_wwid_is_refused():
    with pytest.raises(UsageError, match=r"line 2: .* a spreadsheet has rounded it"):
        read("Name,WWN\nmail,6.00141E+31\n")


def test_an_invalid_name_and_an_existing_alias_do_not_stop_the_import():
    aliases, notes = read(f"Name,WWN\nmail,{X}\nmy wiki,{Y}\n", {f"wwid/{A}": {"alias": "post"}})
    assert aliases == {A: "post", B: None}
    assert notes[1].hint == "To rename the LUN, run `pathmesh lun set post alias=mail`" and "contains a space" in notes[2].message


def test_a_known_lun_settles_an_ambiguous_notation():
    assert read("mail,0025385B71B0A1C2\n", {"wwid/eui.0025385b71b0a1c2": {}})[0] == {"eui.0025385b71b0a1c2": "mail"}


def test_the_output_of_a_real_multipath_is_read_and_a_map_without_its_first_line_is_reported():
    text = (Path(__file__).parents[3] / "data/captures/03_healthy_2paths/topology.out").read_text()
    aliases, (note,) = read(PATHS + text)
    assert aliases == {"35000c500a0b00001": None} and (note.line, note.code) == (1, "import-row")


NVME = "eui.0025385b71b0a1c2 [nvme]:nvme0n1 NVMe,Lab Array,1.0"


@pytest.mark.parametrize("separator", [" ", "\n"])
def test_the_size_may_be_on_the_first_line_of_a_map(separator):
    maps = (f"mail ({A}) dm-3 NETAPP,LUN C-Mode", NVME, f"create: {B} dm-4 NETAPP  ,LUN C-Mode")
    aliases, (note,) = read("multipath -ll\n" + "".join(f"{first}{separator}{PATHS}" for first in maps))
    assert aliases == {A: "mail", B: None} and "native NVMe" in note.message


@pytest.mark.parametrize("text", [f"{NVME}\n{PATHS}", f"{NVME} {PATHS}", NVME])
def test_a_listing_of_only_native_nvme_devices_gives_the_reason(text):
    aliases, (note,) = read(text)
    assert not aliases and note.line == 1 and "skipped: it uses native NVMe multipath" in note.message


@pytest.mark.parametrize("comment", [f"was {NVME}", "dm-3 has size=2T"])
def test_a_comment_does_not_make_a_configuration_a_listing(comment):
    assert detect_file_format(f"wwid: {A}\n\tcomment {comment}\n") is FileFormat.SECTION_CONFIG


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (f"{A} dm-3 NETAPP,LUN {PATHS}{PATHS}", 4),
        (f"{A} dm-3 NETAPP,LUN {PATHS.rstrip()} {B} dm-4 NETAPP,LUN {PATHS}", 3),
        (f"{A} dm-3 NETAPP,LUN {PATHS}{B} dm-4 NETAPP,LUN {PATHS}".replace("\n", " "), 1),
        (f"{B[8:]} dm-4 NETAPP,LUN {PATHS}{A} dm-3 NETAPP,LUN {PATHS}", 1),
    ],
)
def test_a_map_that_pasting_has_damaged_is_reported(text, line):
    aliases, (note,) = read(text)
    assert aliases == {A: None} and (note.line, note.severity) == (line, "warning")


def test_a_text_that_only_mentions_a_wwid_is_not_a_list():
    assert detect_file_format(f"Hello,\nplease check {A} today.\nIt is slow.\nThank you\nKim\n") is None


def test_the_size_of_a_table_is_bounded():
    with pytest.raises(UsageError, match="line 4097: the list exceeds the limit of 4096 LUNs"):
        read("".join(f"36{n:031x}\n" for n in range(limit("wwid_sections") + 1)))
    with pytest.raises(UsageError, match="more than 256 columns"):
        read(A + "," * limit("import_columns"))


_identifiers = st.integers(0, 16**31 - 1).map("6{:031x}".format) | st.integers(0, 16**15 - 1).map("5{:015x}".format)
_names = st.from_regex(r"v[a-z]{1,6}[-_][0-9]{1,3}", fullmatch=True)
_sizes = st.builds("{}{}".format, st.sampled_from(["2", "200", "1.5", "1,5", "1,024.00"]), st.sampled_from(["", "G", " GB", "TiB", " t"]))
_notations = st.sampled_from(["3{}".format, str.upper, "naa.{}".format, "0x{}".format, "/dev/disk/by-id/wwn-0x{}".format])


@given(
    luns=st.lists(st.tuples(_identifiers, _names, _sizes), min_size=1, max_size=5, unique_by=(lambda lun: lun[0], lambda lun: lun[1])),
    columns=st.sets(st.sampled_from(["Name", "Size", "No."])).flatmap(lambda others: st.permutations(["WWN", *sorted(others)])),
    notation=_notations,
    separator=st.sampled_from(",;\t"),
    quoting=st.sampled_from([csv.QUOTE_MINIMAL, csv.QUOTE_ALL]),
    title=st.sampled_from(["", "New volumes for the cluster\n\n"]),
    header=st.booleans(),
)
def test_every_layout_of_a_table_gives_the_same_luns(luns, columns, notation, separator, quoting, title, header):
    stream = io.StringIO()
    writer = csv.DictWriter(stream, columns, extrasaction="ignore", delimiter=separator, quoting=quoting)
    if header:
        writer.writeheader()
    writer.writerows({"No.": n, "WWN": notation(wwn), "Name": name, "Size": size} for n, (wwn, name, size) in enumerate(luns, start=1))
    aliases, notes = read(title + stream.getvalue())
    assert aliases == {f"3{wwn}": name if "Name" in columns else None for wwn, name, _ in luns}
    assert any(f"WWIDs are read from column {columns.index('WWN') + 1}" in note.message for note in notes)


@pytest.mark.parametrize("size", ["500Gig", "2Tera", "2097152blocks", "4096sectors", "10GB/20GB"])
def test_a_size_in_a_less_common_unit_is_not_a_name(size):
    assert is_quantity(size) and not is_quantity(f"vm{size}")


def test_control_characters_around_a_pasted_table_are_ignored():
    assert read(f"\x1b[1mVolumes\x1b[0m\nName,WWN\nmail,{X}\nwiki,{Y}\n\x1a")[0] == NAMED


def test_an_unclosed_quote_does_not_shift_the_columns():
    """If the quote hid the second row, blanks would win as the separator, and the note would become an alias."""
    assert read(f'Name\tNote\tWWN\nmail\t\t{X}\n\t"old\t{Y}\n')[0] == {A: "mail", B: None}
