"""Format detection for imported files, and the sections that each format yields."""

import json
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.config.host_facts import NO_HOST_FACTS, HostFacts, NoHostFacts, ReportedLun
from apply.config.importing.own_format import ImportedSections
from apply.config.importing.read_file import FileFormat, check_size, detect_file_format, read_import_file
from apply.config.importing.table_rows import SAMPLE_CHARS
from apply.config.model import build_model
from store.codes.finding import Finding
from store.document import Document, Options, config_keys
from store.errors import UsageError
from store.limits import limit
from store.section_config import format_document

A = "3624a9370e92ace0b12e941bf000cb4d5"
B = "3600a098038314353763f505349676e35"
BINDINGS = f"""\
# Multipath bindings, Version : 1.0
# NOTE: this file is automatically maintained by the multipath program.
# Format:
# alias wwid
#
mpatha {A}
vmpool {B}
"""
WWIDS = f"# Multipath wwids, Version : 1.0\n# Valid WWIDs:\n/{A}/\n#{B}/\n"
STORAGE_CFG = f"""\
dir: local
\tpath /var/lib/vz
\tcontent iso,backup

cifs: share
\tserver 10.0.0.9
\tpassword geheim

iscsi: san
\tportal 10.0.1.1
\ttarget iqn.2001-05.com.example:san
\tcontent none

lvm: vmdata
\tvgname vmdata
\tbase san:0.0.0.scsi-{A}
\tcontent images
\tshared 1
\tnodes n1,n2
"""
DOCUMENT: Document = {"defaults": {"no-path-retry": "12"}, f"wwid/{A}": {"alias": "data1"}, "storage/fc1": {"type": "fc"}}


@dataclass
class VisibleLuns(NoHostFacts):
    """Host facts in which one node sees the given LUNs."""

    wwids: set[str] = field(default_factory=set)

    def lun_reports(self, wwid: str) -> Sequence[ReportedLun]:
        return [ReportedLun("n1")] if wwid in self.wwids else []


def import_text(
    text: str, document: Document | None = None, hosts: HostFacts = NO_HOST_FACTS
) -> tuple[Mapping[str, Options | None], tuple[Finding, ...]]:
    kind = detect_file_format(text)
    assert kind is not None
    found = read_import_file(kind, text)
    return (found.sections, found.notes) if isinstance(found, ImportedSections) else found(document or {}, hosts, build_model)


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        ("defaults {\n}\n", FileFormat.MULTIPATH_CONF),
        ("devnode_blacklist {\n\tdevnode sda\n}\n", FileFormat.MULTIPATH_CONF),
        (f"wwid: {A}\n\talias x\n", FileFormat.SECTION_CONFIG),
        ("lvm: vmdata\n\tvgname vmdata\n", FileFormat.SECTION_CONFIG),
        ('{"sections": []}', FileFormat.JSON),
        (BINDINGS, FileFormat.BINDINGS),
        (f"data1 {A}\n", FileFormat.BINDINGS),
        (f"data1 = {A}\ndata2\t{B}  \nfoo\n", FileFormat.BINDINGS),
        *((text, FileFormat.SECTION_CONFIG) for text in (f"wwid: {A}, {B}\n", f"wwid {A}\n\talias x\n")),
        (f"multipath {{\n\twwid {A}\n}}\n", FileFormat.MULTIPATH_CONF),
        (WWIDS, FileFormat.WWIDS),
        (STORAGE_CFG, FileFormat.STORAGE_CFG),
        ("lvm: vmdata\n\tvgname vmdata\n\tsaferemove 1\n", FileFormat.STORAGE_CFG),
        *((text, None) for text in ("", "# x\n", "127.0.0.1 localhost\n", "keyboard: de\n", "[node]\nname = 1\n", "a,b;c\n")),
        ('config {\n}\ndevices {\n\tdir = "/dev"\n}\nallocation {\n}\nlog {\n}\n', None),
        ("server {\n\tlisten 80;\n}\n", None),
    ],
)
def test_the_format_is_detected_from_the_content(text: str, kind: FileFormat | None) -> None:
    assert detect_file_format(text) is kind


def test_names_of_maps_become_aliases() -> None:
    changes, reported = import_text(BINDINGS + f"other {A}\n", hosts=VisibleLuns({A, B}))
    assert changes == {f"wwid/{B}": {"alias": "vmpool"}, f"wwid/{A}": {"alias": "other"}}
    assert [(note.line, note.hint) for note in reported] == [(6, f"To set an alias, run `pathmesh lun add {A} --alias NAME`")]


def test_an_existing_alias_is_preserved() -> None:
    changes, reported = import_text(f"other {A}\nthird {B}\n", {**DOCUMENT, f"wwid/{B}": {"comment": "x"}})
    assert changes == {f"wwid/{B}": {"comment": "x", "alias": "third"}}
    assert "keeps its current alias data1" in reported[0].message and reported[0].line == 1
    changes, reported = import_text(f"one {B}\ntwo {B}\n", hosts=VisibleLuns({B}))
    assert changes == {f"wwid/{B}": {"alias": "one"}} and "keeps its current alias one" in reported[0].message


@pytest.mark.parametrize(("text", "command"), [(f"one {A}\ntwo {B}\n", f"lun add {A} --alias one"), (f"/{A}/\n/{B}/\n", f"lun add {A}")])
def test_a_lun_that_no_node_sees_is_suggested_but_not_imported(text: str, command: str) -> None:
    changes, (note,) = import_text(text, hosts=VisibleLuns({B}))
    assert list(changes) == [f"wwid/{B}"] and note.hint == f"To add the LUN anyway, run `pathmesh {command}`"


def test_the_allow_list_of_a_host() -> None:
    assert import_text(WWIDS, hosts=VisibleLuns({A, B}))[0] == {f"wwid/{A}": {}}
    assert import_text(WWIDS, DOCUMENT)[0] == {}


def test_storages_of_proxmox() -> None:
    changes, reported = import_text(STORAGE_CFG, DOCUMENT)
    iscsi = {"type": "iscsi", "portals": "10.0.1.1", "target": "iqn.2001-05.com.example:san", "multipath": "1", "wwids": A}
    assert changes == {
        "storage/san": iscsi,
        "storage/vmdata": {"type": "lvm", "vgname": "vmdata", "shared": "1", "nodes": "n1,n2", "base": f"san:{A}"},
    }
    assert [(note.line, note.message.partition(": ")[2]) for note in reported] == [
        (1, "storage local is skipped: Pathmesh does not manage storages of type dir"),
        (5, "storage share is skipped: Pathmesh does not manage storages of type cifs"),
    ]
    assert "geheim" not in str((changes, reported))


@pytest.mark.parametrize("link", ["scsi-", "dm-uuid-mpath-"])
def test_a_base_names_its_lun_by_either_link(link: str) -> None:
    group = f"lvm: guests\n\tvgname guests\n\tbase san:0.0.12.{link}{A}\n"
    assert detect_file_format(group) is FileFormat.STORAGE_CFG
    changes, reported = import_text(f"iscsi: san\n\tportal 10.0.1.1\n\ttarget iqn.2001-05.com.example:san\n\n{group}", DOCUMENT)
    assert (changes["storage/guests"]["base"], changes["storage/san"]["wwids"], list(reported)) == (f"san:{A}", A, [])


def test_every_skipped_storage_is_listed_with_its_line() -> None:
    sections = [
        "vendor_plugin: flash\n\ttoken geheim\n",
        "lvm: twice\n\tvgname first\n",
        "lvm: 1bad\n\tvgname bad\n",
        "lvm: two words\n\tvgname bad\n",
        "  lvm: indented\n\tvgname bad\n",
        "lvm: twice\n\tvgname second\n\tcontent images\nlinstor: attached\n",
    ]
    changes, reported = import_text("\n".join(sections), DOCUMENT)
    assert changes == {"storage/twice": {"type": "lvm", "vgname": "second"}}
    assert [note.line for note in reported] == [1, 4, 7, 10, 13, 19]
    assert "flash" in reported[0].message and "vendor_plugin" in reported[0].message and "line 16" in reported[1].message
    assert "geheim" not in str(reported)


def as_json(document: Document) -> str:
    sections = []
    for key in config_keys(document):
        options = dict(document[key])
        kind, _, name = key.partition("/")
        sections.append({"type": options.pop("type", kind), "id": name or "global", "options": options})
    return json.dumps({"digest": "0", "sections": sections, "problems": [], "conflicts": []})


@pytest.mark.parametrize(
    ("body", "sections"),
    [
        ({"digest": "0", "wwids": [{"wwid": A, "options": {"disable": True}}]}, {f"wwid/{A}": {"disable": "yes"}}),
        ({"digest": "0", "wwid": A, "options": {}}, {f"wwid/{A}": {}}),
        ({"digest": "0", "options": {"no_path_retry": 5}}, {"defaults": {"no-path-retry": "5"}}),
        ({"digest": "0", "id": "san", "type": "fc", "options": {}}, {"storage/san": {"type": "fc"}}),
        ({"digest": "0", "text": 'blacklist {\n\tdevnode "x"\n}\n'}, {"overrides": {"text": 'blacklist {\n\tdevnode "x"\n}\n'}}),
    ],
)
def test_every_api_response_with_configuration_is_accepted(body: object, sections: object) -> None:
    assert import_text(json.dumps(body))[0] == sections


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ('{"sections": [', "line 1, column 15: invalid JSON"),
        ('{"luns": []}', "not a Pathmesh configuration"),
        ('[{"a": 1}]', "not a Pathmesh configuration"),
        ('{"sections": [{"type": "wwid"}]}', r"sections\[0\]: expected"),
        ('{"sections": [{"type": "wwid", "id": "a", "options": []}]}', r"sections\[0\].options"),
        ('{"wwids": [{"wwid": "a", "options": {}}, {"wwid": "a", "options": {}}]}', "wwid/a appears twice"),
        ('{"sections": [{"type": "wwid", "id": "a", "alias": "x"}]}', r"sections\[0\]: `options` is missing"),
        ('{"wwid": "a", "options": {"alias": "x", "alias": "y"}}', "'alias' appears twice in one object"),
    ],
)
def test_other_json_is_refused_with_the_place(text: str, says: str) -> None:
    with pytest.raises(UsageError, match=says):
        import_text(text)


_WWIDS = [A, B, "36001405c3b1d4f5e9a7b4c2d1e0f3a4b", "eui.0025385b71b0a1c2"]
_comments = st.text(st.characters(exclude_categories=("Cs",)), min_size=1)
_options = st.fixed_dictionaries({}, optional={"comment": _comments, "disable": st.just("1"), "prio": st.just("alua")})
_luns = st.dictionaries(st.sampled_from(_WWIDS).map("wwid/".__add__), _options, min_size=1)
_others = st.sampled_from([{}, {"defaults": {"no-path-retry": "5"}}, {"storage/vg": {"type": "lvm", "vgname": "vg"}}])


@given(_luns, _others)
def test_every_exported_format_can_be_read_back(luns: Document, others: Document) -> None:
    document = {**luns, **others}
    assert import_text(format_document(document))[0] == import_text(as_json(document))[0] == document


@given(st.text(st.sampled_from('ab:/# \n\t{}"=[],.13') | st.characters(), max_size=60))
def test_any_text_is_imported_or_cleanly_refused(text: str) -> None:
    kind = detect_file_format(text)
    if kind is not None:
        with suppress(UsageError):
            found = read_import_file(kind, text)
            if not isinstance(found, ImportedSections):
                found(DOCUMENT, NO_HOST_FACTS, build_model)  # it refuses a list in which no LUN can be identified


@pytest.mark.parametrize(
    ("lines", "node_count", "taken"),
    [
        ("", 2, False),
        ("\tnodes n1,n2\n", 1, False),
        ("", 1, True),
        ("\tnodes n1\n", 2, True),
        ("\tshared 1\n", 2, True),
        (f"\tbase san:0.0.1.scsi-{A}\n", 2, True),
    ],
)
def test_a_volume_group_of_which_each_node_has_its_own_is_skipped(lines: str, node_count: int, taken: bool) -> None:
    """Once imported, the LUN of each node's group would be expected on all nodes of the storage."""
    found = read_import_file(FileFormat.STORAGE_CFG, f"lvm: own\n\tvgname own\n{lines}", node_count)
    assert not isinstance(found, ImportedSections)
    changes, notes = found({**DOCUMENT, "storage/san": {"type": "multipath"}}, NO_HOST_FACTS, build_model)
    assert ("storage/own" in changes) == taken
    assert [note.line for note in notes if "storage own is skipped" in note.message] == ([] if taken else [1])


@pytest.mark.parametrize("nodes", ["pve_1", "pve1.example.com,pve2.example.com"])
def test_a_storage_with_only_invalid_node_names_is_not_imported_for_all_nodes(nodes):
    changes, notes = import_text(f"iscsi: san\n\tportal 10.0.1.1\n\ttarget iqn.2001-05.com.example:san\n\tnodes {nodes}\n", DOCUMENT)
    assert not changes
    assert [note.line for note in notes if "no valid node name" in note.message] == [1]


def test_a_file_with_only_plugin_storages_is_a_storage_cfg():
    assert detect_file_format("vendor_plugin: flash\n\taddress 192.0.2.1\n\tcontent images,rootdir\n") is FileFormat.STORAGE_CFG
    assert detect_file_format("name: example\nspec:\n  content: images\n  shared: 1\n") is None


def conf(count: int, *, repeated: int = 1) -> str:
    blocks = (f"\tmultipath {{\n\t\twwid 3600{n // repeated:028x}\n\t}}\n" for n in range(count))
    return f"multipaths {{\n{''.join(blocks)}}}\n"


def test_the_maximum_number_of_luns_is_read() -> None:
    check_size(conf(limit("wwid_sections")))
    check_size(conf(2 * limit("wwid_sections"), repeated=2))
    check_size("".join(f"wwid: 3600{n:028x}\n\n" for n in range(limit("wwid_sections"))))


def test_one_lun_too_many_is_refused_immediately_with_its_line() -> None:
    text = conf(50_000)
    begun = time.process_time()
    with pytest.raises(UsageError, match=r"^line 12291: the file exceeds the limit of 4096 LUNs at '36000+1000'") as caught:
        check_size(text)
    assert caught.value.code == "too-many-luns" and time.process_time() - begun < 0.5


def test_sections_of_the_native_format_are_counted_too() -> None:
    with pytest.raises(UsageError, match=r"^line 8193: the file exceeds the limit of 4096 LUNs"):
        check_size("".join(f"wwid: 3600{n:028x}\n\n" for n in range(limit("wwid_sections") + 1)))


def test_a_file_of_endless_lines_is_refused() -> None:
    check_size("#\n" * limit("import_lines"))
    with pytest.raises(UsageError, match="131,073 lines") as caught:
        check_size("#\n" * (limit("import_lines") + 1))
    assert caught.value.code == "file-too-long"


def test_an_endless_line_is_refused_with_its_place_also_inside_json() -> None:
    text = "# a comment\n" + "a " * 1_500_000
    refusal = r"^line 2: the line has 3,000,000 characters, but the limit is 262,144"
    with pytest.raises(UsageError, match=refusal) as caught:
        check_size(text)
    assert caught.value.code == "file-too-long"
    check_size(wrapped := json.dumps({"text": text}))
    with pytest.raises(UsageError, match=refusal):
        read_import_file(FileFormat.JSON, wrapped)


def test_the_longest_value_fits_into_a_line() -> None:
    check_size(format_document({f"wwid/{A}": {"comment": ":" * limit("value_bytes")}}))


@pytest.mark.parametrize("words", [12, 15_000, 1_500_000])
def test_the_format_is_detected_from_a_bounded_sample(monkeypatch: pytest.MonkeyPatch, words: int) -> None:
    sizes: list[int] = []
    monkeypatch.setattr("apply.config.importing.table_rows._split", lambda lines, _: sizes.append(sum(map(len, lines))) or ())
    monkeypatch.setattr("apply.config.importing.read_file.is_multipath_conf", lambda text: sizes.append(len(text)))
    assert detect_file_format(("1 " * words + "\n") * (1_500_000 // words)) is None
    assert max(sizes) <= SAMPLE_CHARS


@pytest.mark.parametrize(("content", "kind"), [(f"{A};mail\n", FileFormat.LUN_TABLE), ("defaults {\n}\n", FileFormat.MULTIPATH_CONF)])
def test_comments_do_not_use_up_the_sample(content: str, kind: FileFormat) -> None:
    assert detect_file_format(f"# {B};old\n" * 5000 + content) is kind
