"""A parser for /etc/pve/multipath.cfg, in which Proxmox VE lists the LUNs whose maps it manages.

The syntax is that of storage.cfg, with one `wwid:` section per LUN. Sources: PVE::Multipath::Config, and the chapter "Multipath" of
the Proxmox VE administration guide.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from apply.options.values import NODE_NAME_PATTERN, split_list
from apply.syntax.storage_cfg import HEADER, PROPERTY, Skipped, bounded_lines
from store.errors import quote_for_message
from store.limits import limit

PROXMOX_WWID = re.compile(r"(?![0-9]+:-?[0-9])[A-Za-z0-9._:][A-Za-z0-9._:-]{0,127}")
PROXMOX_ALIAS = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")
LUN_PROPERTIES = {
    "alias": PROXMOX_ALIAS,
    "nodes": re.compile(r".+"),
    "no-path-retry": re.compile(r"queue|fail|[0-9]{1,10}"),
    "paths-expected": re.compile(r"0*+[1-9][0-9]{0,3}"),
}
"""The properties of a LUN, each with the pattern of its valid values."""


@dataclass(frozen=True)
class ProxmoxLun:
    """One LUN. `line` is the 1-based line of its header. `nodes` is None for all nodes, and `paths_expected` is 0 if it is not set."""

    wwid: str
    line: int = 0
    alias: str = ""
    nodes: frozenset[str] | None = None
    no_path_retry: str = ""
    paths_expected: int = 0


@dataclass(frozen=True)
class MultipathCfg:
    """The LUNs of a multipath.cfg in file order, and the lines that were not read."""

    luns: tuple[ProxmoxLun, ...] = ()
    skipped: tuple[Skipped, ...] = ()


@dataclass
class _Block:
    """A header and the numbered lines up to the next empty line."""

    line: int
    kind: str
    name: str
    body: list[tuple[int, str]] = field(default_factory=list)


def read_multipath_cfg(text: str | bytes) -> MultipathCfg:
    """Return the LUNs in a text with LF line endings. This never raises.

    Only an empty line ends a section. Of two properties with the same name, the first is used. Of two sections with the same WWID,
    the second is used. An invalid property is skipped, and the rest of its section still applies.
    """
    luns: dict[str, ProxmoxLun] = {}
    skipped: list[Skipped] = []
    for block in _blocks(bounded_lines(text, skipped), skipped):
        if block.kind != "wwid" or not PROXMOX_WWID.fullmatch(block.name):
            skipped.append(Skipped(block.line, "this section is skipped: its first line must be `wwid:` and a valid WWID"))
            continue
        if earlier := luns.pop(block.name, None):
            skipped.append(Skipped(earlier.line, f"this section is skipped: line {block.line} defines LUN {block.name} again"))
        luns[block.name] = _read_lun(block, skipped)
    listed, max_luns = list(luns.values()), limit("luns_per_node")
    if len(listed) > max_luns:
        skipped.append(Skipped(listed[max_luns].line, f"the rest of the file is skipped: only {max_luns} LUNs are read"))
    return MultipathCfg(tuple(listed[:max_luns]), tuple(sorted(skipped)))


def _blocks(lines: list[str], skipped: list[Skipped]) -> Iterator[_Block]:
    block: _Block | None = None
    for number, line in enumerate([*lines, ""], start=1):
        if line.lstrip().startswith("#"):
            continue
        if line in ("", "0"):  # the strings that are false in Perl
            if block is not None:
                yield block
            block = None
        elif block is not None:
            block.body.append((number, line))
        elif match := HEADER.fullmatch(line):
            block = _Block(number, match[1].lower(), match[2])
        elif line.strip():
            skipped.append(Skipped(number, "this line is skipped: it is outside of a section"))


def _read_lun(block: _Block, skipped: list[Skipped]) -> ProxmoxLun:
    options: dict[str, str] = {}
    for number, line in block.body:
        if (match := PROPERTY.fullmatch(line)) is None:
            if line.strip():
                skipped.append(Skipped(number, "this line is skipped: Proxmox VE ignores it. A new section must follow an empty line"))
            continue
        name, value = match[1], match[2] or ""
        if name not in LUN_PROPERTIES:
            skipped.append(Skipped(number, f"{quote_for_message(name)} is skipped: Pathmesh does not know this option of multipath.cfg"))
        elif name in options:
            skipped.append(Skipped(number, f"{name} is skipped: the section already sets it"))
        elif not LUN_PROPERTIES[name].fullmatch(value):
            skipped.append(Skipped(number, f"{name} is skipped: {quote_for_message(value)} is not a valid value"))
        else:
            options[name] = value
    names = split_list(options.get("nodes", ""))
    return ProxmoxLun(
        wwid=block.name,
        line=block.line,
        alias=options.get("alias", ""),
        nodes=frozenset(filter(NODE_NAME_PATTERN.fullmatch, names)) if names else None,
        no_path_retry=options.get("no-path-retry", ""),
        paths_expected=int(options.get("paths-expected", "").lstrip("0") or 0),
    )
