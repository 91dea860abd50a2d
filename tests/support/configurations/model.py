"""A generated configuration, as data and as text, and the disks of the host that it is written for."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

NIGHTLY_SEEDS = range(200)

MAIN_FILE = "multipath.conf"
OVERRIDES_FILE = "conf.d/95-pathmesh-overrides.conf"
"""Where Pathmesh installs its overrides. Its LUNs and defaults are read directly before them."""


class Disk(NamedTuple):
    wwid: str
    vendor: str
    product: str
    alua: bool = True


def _wwid(number):
    return f"36001405{number:08x}00004000800000000"


DISK_WITHOUT_MAP = Disk(_wwid(1), "LAB", "SPARE")
"""No seed configures this disk. The host finds it first."""
ARRAY_DISKS = (
    Disk(_wwid(2), "NETAPP", "LUN C-Mode"),
    Disk(_wwid(3), "IBM", "2145"),
    Disk(_wwid(4), "PURE", "FlashArray"),
    Disk(_wwid(5), "ACME", "Array 9", alua=False),
)
"""multipath-tools have built-in entries for all of these but the last."""
DISKS = (DISK_WITHOUT_MAP, *ARRAY_DISKS)
ABSENT_WWID = _wwid(99)


class Setting(NamedTuple):
    keyword: str
    value: str


class Section(NamedTuple):
    name: str
    entries: "tuple[Setting | Section, ...]"

    @property
    def settings(self) -> list[Setting]:
        return [entry for entry in self.entries if isinstance(entry, Setting)]

    @property
    def sections(self) -> "list[Section]":
        return [entry for entry in self.entries if isinstance(entry, Section)]

    def walk(self, parent="") -> "Iterator[tuple[str, Section]]":
        """Yield this section and those inside it, each with its place, such as `devices/device`."""
        place = f"{parent}/{self.name}" if parent else self.name
        yield place, self
        for section in self.sections:
            yield from section.walk(place)


class ConfFile(NamedTuple):
    """A file in the syntax of multipath.conf."""

    sections: tuple[Section, ...]
    text: str

    def at(self, place) -> list[Section]:
        """Return the sections at a place, in the order of the file."""
        return [section for top in self.sections for found, section in top.walk() if found == place]


@dataclass(frozen=True)
class Configuration:
    seed: int
    release: str
    """The release of multipath-tools whose keywords the files use."""
    defaults: Mapping[str, str]
    """Pathmesh's defaults, by the names of its options."""
    luns: Mapping[str, Mapping[str, str]]
    """Pathmesh's options of each configured LUN, by WWID."""
    new_luns: frozenset[str]
    """The LUNs that this configuration adds. The others were configured before, without options."""
    overrides: ConfFile
    host_files: Mapping[str, ConfFile]
    """The host's own files by name, `multipath.conf` or `conf.d/NAME`, in the order in which multipathd reads them."""

    @property
    def files(self) -> dict[str, ConfFile]:
        """The host's files and the overrides, in the order in which multipathd reads them."""
        files = {**self.host_files, OVERRIDES_FILE: self.overrides}
        return {name: files[name] for name in sorted(files, key=reading_order)}

    @property
    def text(self) -> str:
        """The defaults and the LUNs, in the format of `pathmesh config apply`."""
        return config_text(self.defaults, self.luns)

    def describe(self) -> str:
        """Return everything that a reader of a failure needs."""
        parts = {"Pathmesh": self.text, **{name: file.text for name, file in self.files.items()}}
        heading = f"seed {self.seed} for multipath-tools {self.release}; new LUNs: {', '.join(sorted(self.new_luns)) or 'none'}\n"
        return heading + "".join(f"--- {name}\n{text}" for name, text in parts.items() if text)


def reading_order(name):
    return name != MAIN_FILE, name


def config_text(defaults, luns) -> str:
    sections = {"defaults: global": defaults} if defaults else {}
    sections.update({f"wwid: {wwid}": options for wwid, options in luns.items()})
    lines = []
    for heading, options in sections.items():
        lines += [heading, *(f"\t{name} {value}" for name, value in options.items()), ""]
    return "".join(f"{line}\n" for line in lines)
