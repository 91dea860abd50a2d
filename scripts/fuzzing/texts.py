"""Fuzz targets for text formats: SectionConfig, multipath.conf, LUN lists and multipathd's replies."""

import asyncio
from pathlib import Path
from typing import NamedTuple

import msgspec

from apply.config.host_facts import NO_HOST_FACTS
from apply.config.importing.own_format import ImportedSections
from apply.config.importing.read_file import FileFormat, detect_file_format, read_import_file
from apply.config.importing.table_columns import is_quantity
from apply.config.model import build_model
from apply.multipathd import topology
from apply.multipathd.facts import read_facts
from apply.options.wwid import check_wwid
from apply.syntax import overrides, reader
from apply.syntax.multipath_cfg import read_multipath_cfg
from apply.syntax.storage_cfg import read_storage_cfg
from store import section_config
from store.document import WWID_PREFIX
from store.errors import UsageError
from store.text_decoding import InvalidText, decode_text, read_text

_CAPTURE = Path(__file__).parents[2] / "tests/data/captures/09_healthy_queue"

SECTION_SAMPLES = (
    b"defaults: global\n\tno-path-retry 12\n\nwwid: 35000c500a0b00001\n\tcomment caf%C3%A9%0Atwo\n\tdisable\n\talias data\n\n",
    b"# remark\r\nlvm: san\r\n\tvgname=vg\r\n\tcomment = caf\xe9\r\n\tshared 1\r\n\tnodes n1,n2\r\n",
    "iscsi: array\n\tportal 127.0.0.1\n\ttarget iqn.2001-01.example:a\n".encode("utf-16"),
)
CONF_SAMPLES = (
    (_CAPTURE / "config_local.out").read_bytes(),
    b'blacklist {\n\tdevnode "!^(sd[a-z]{1,3}|[[:digit:]]+)$" # remark\n\tdevice {\n\t\tvendor "A""B"\n\t\tproduct .*\n\t}\n}\n',
    b'overrides {\n\tno_path_retry 12\n\tdev_loss_tmo "30"\n\tfeatures "1 queue_if_no_path"\n\tpath_selector "round-robin 0"\n}\n',
    b"multipaths {\n\tmultipath {\n\t\twwid 35000c500a0b00001\n\t\talias data\n\t\tmode 0600\n\t\treservation_key 0x1\n\t}\n}\n",
)
LIST_SAMPLES = (
    (_CAPTURE.parent / "03_healthy_2paths/topology.out").read_bytes(),
    b'Volumes\r\n\r\nNo;Name;WWN;Gr\xf6\xdfe\r\n1;"mail";naa.5000C500A0B00001;1,5 TB\r\n2;wiki;50:00:c5:00:a0:b0:00:02;50 GB\r\n',
    b"| WWN | Name |\n|--|--|\n| 0x5000c500a0b00001 | mail |\n",
    b"35000c500a0b00001  mail  200 GB\neui.0025385b71b0a1c2\n",
)
REPLY_SAMPLES = (
    (_CAPTURE / "maps.json.out").read_bytes(),
    b'a log line\n{"new": [1], "maps": [{\n"name" : "a"b",\n"uuid" : "36001",\n"path_groups": [{"pri": 1, "paths": [{"dev": 1}]}]}]}',
    b"35000c500a0b00001|1.5T\n",
    b"35000c500a0b00001|2:0:0:1|sda|64M|[orphan]|serial|LIO-ORG,disk,4.0\n",
    b"pid 812 idle\nmultipath-tools v0.9.4 (12/19, 2022)\n",
)


def fuzz_sections(data: bytes) -> bool:
    """Check that input which parses without issues can be written, and that both output styles parse back to the same document."""
    read_storage_cfg(data)
    read_multipath_cfg(data)
    try:
        text = read_text(data)
    except InvalidText:
        return False
    strict, lenient = section_config.parse(text), section_config.parse(text, lenient=True)
    for parsed in (strict, lenient):
        assert all(issue.message.isprintable() for issue in (*parsed.issues, *parsed.notes))
        if not parsed.issues:
            document = section_config.to_document(parsed)
            written = section_config.format_document(document)
            for spelling in (written, section_config.to_display_text(written)):
                reparsed = section_config.parse(read_text(spelling.encode()))
                assert section_config.format_document(section_config.to_document(reparsed)) == written
    return not strict.issues


def fuzz_multipath_conf(data: bytes) -> bool:
    """Check that any multipath.conf can be read, and that the problems found in an overrides text can be encoded as JSON."""
    root, errors = reader.parse_conf(data.decode(errors="replace"))
    root.luns()
    try:
        text = read_text(data)
    except InvalidText:
        return False
    msgspec.json.encode([(problem.message, problem.hint) for problem in overrides.check_overrides_text(text)])
    return not errors


def fuzz_lun_list(data: bytes) -> bool:
    """Check that a LUN list yields only valid WWIDs and printable notes, and that a table yields no number or size as an alias."""
    try:
        text = decode_text(data)
        kind = detect_file_format(text)
        if kind not in (FileFormat.LUN_TABLE, FileFormat.TOPOLOGY):
            return False
        importer = read_import_file(kind, text)
        assert not isinstance(importer, ImportedSections)
        changes, notes = importer({}, NO_HOST_FACTS, build_model)
    except UsageError as error:
        assert error.message.isprintable()
        return False
    assert all(note.message.isprintable() for note in notes)
    for key, options in changes.items():
        check_wwid(key.removeprefix(WWID_PREFIX))
        assert kind is FileFormat.TOPOLOGY or not is_quantity((options or {}).get("alias", ""))
    return bool(changes)


class _Daemon(NamedTuple):
    """A fake multipathd that gives the same reply to every command."""

    text: str

    async def ask(self, command: str) -> str:
        return self.text


def fuzz_daemon_reply(data: bytes) -> bool:
    """Check that any bytes can be parsed as the reply to any command, and that the result can be encoded in a message to peers."""
    text = data.decode(errors="replace")
    maps, sizes, luns = topology.parse_topology(data), topology.parse_sizes(text), topology.parse_paths(text)
    facts = asyncio.run(read_facts(_Daemon(text)))
    ranges = [topology.size_range(size) for lun in luns.values() for size in lun.sizes]
    assert len({entry.uuid for entry in maps.maps}) == len(maps.maps)
    msgspec.msgpack.encode((maps, sizes, luns, ranges, facts))
    return bool(maps.maps or sizes or luns or facts.version)
