"""One write of a seed with the evidence about it, and the facts that follow from the generated input."""

import re
from dataclasses import dataclass
from typing import NamedTuple

from tests.host.configurations.bench import Write
from tests.host.configurations.evidence import DryRun, Host, KernelMap, daemon_paths, is_same
from tests.host.configurations.reference import PATHMESH_FILE, merged, pathmesh_sections
from tests.support.configurations.keywords import DEFAULTS, DEVICE, MULTIPATH, OVERRIDES, PROTOCOL, SYNONYMS
from tests.support.configurations.model import DISKS, MAIN_FILE, OVERRIDES_FILE, Configuration, reading_order


class Mistake(NamedTuple):
    """Something that Pathmesh has done or said against the evidence."""

    kind: str
    details: str


class Overridden(NamedTuple):
    """A value of Pathmesh that a later file of the host replaces in the same section."""

    section: str
    keyword: str
    path: str


def path_of(name):
    return f"/etc/{name}" if name == MAIN_FILE else f"/etc/multipath/{name}"


def matches(device, disk):
    """Return whether the settings of a device section match a disk. The kernel's target reports the revision 4.0."""
    reported = {"vendor": disk.vendor, "product": disk.product, "revision": "4.0"}
    return all(re.search(device.get(keyword, ""), text) for keyword, text in reported.items())


def disk_of(wwid):
    return next(disk for disk in DISKS if disk.wwid == wwid)


def luns_in(text):
    return [disk.wwid for disk in DISKS if disk.wwid in text]


@dataclass
class Case:
    configuration: Configuration
    """As the write would store it."""
    write: Write
    devices: dict[str, list[str]]
    before: dict[str, KernelMap]
    host: Host
    dry_run: DryRun
    queueing: list[dict[str, str]]
    """That of each map by WWID, before each write so far and after this one."""

    def line(self, path, number):
        """Return the keyword and the value in a line of a generated file."""
        texts = {path_of(name): file.text for name, file in self.configuration.files.items()}
        lines = dict(enumerate(texts.get(path, "").splitlines(), start=1))
        if path not in map(path_of, self.configuration.host_files):
            written = re.search(rf"^{re.escape(path)}:{number}:(.*)", self.write.host["files"], re.MULTILINE)
            lines = {int(number): written[1]} if written else {}
        words = lines.get(int(number), "").partition("  # ")[0].replace('"', "").split()
        return (SYNONYMS.get(words[0], words[0]), " ".join(words[1:])) if words else ("", "")

    def last_values(self, *only):
        """Return the file and the value that come last for each section and keyword, in all files or `only` in these."""
        layers = {name: _sections(file) for name, file in self.configuration.files.items()}
        layers[PATHMESH_FILE] = pathmesh_sections(self.configuration)
        last = {}
        for name in sorted(only or layers, key=reading_order):
            for section, settings in layers[name].items():
                last.update({(section, keyword): (name, value) for keyword, value in settings.items()})
        return last

    def overridden(self):
        """Return the values that Pathmesh has written in vain."""
        last = self.last_values()
        found = []
        for (section, keyword), (_, value) in self.last_values(PATHMESH_FILE, OVERRIDES_FILE).items():
            name, last_value = last[section, keyword]
            if not is_same(keyword, value, last_value):
                found.append(Overridden(section, keyword, path_of(name)))
        return found

    def is_polling_capped(self):
        wanted = {**pathmesh_sections(self.configuration)[DEFAULTS], **merged(self.configuration.overrides.at(DEFAULTS))}
        actual = self.dry_run.config.defaults
        return int(wanted.get("polling_interval", 0)) > int(actual["polling_interval"]) == int(actual["max_polling_interval"])

    def lost_maps(self):
        """Return the LUNs whose maps worked before the write, and cannot be read after it."""
        unreadable = [wwid for wwid in self.before if wwid not in self.host.maps or self.host.maps[wwid].name not in self.host.readable]
        return [wwid for wwid in unreadable if self.before[wwid].works and not self._had_its_rejected_checker(wwid)]

    def _had_its_rejected_checker(self, wwid):
        """Each reload makes the kernel call the paths of such a map active, until their next check."""
        if wwid not in self.host.maps or self.obstacle(wwid) != "checker":
            return False
        former = {path.checker for path in daemon_paths(self.write.before)[wwid]}
        return former == {self.dry_run.choices(wwid)["path_checker"].value}

    def is_dead(self, wwid):
        """Return whether a map has no working path, or will have none after the next check."""
        return wwid in self.host.maps and (not self.host.maps[wwid].works or self.obstacle(wwid) == "checker")

    def obstacle(self, wwid):
        """Return the word for what keeps a LUN from working with this configuration, or an empty string."""
        if self.dry_run.is_blacklisted(wwid):
            return "blacklist"
        selector = self.dry_run.choices(wwid).get("path_selector")
        if selector and selector.value.startswith("historical") and "unknown path selector type" in self.host.kernel_log:
            return "selector"
        return "checker" if self.dry_run.fails_checks(wwid) else ""


def _sections(file):
    """Return a file's settings by the name of a section. Sections that multipathd merges have one name."""
    sections = {DEFAULTS: merged(file.at(DEFAULTS)), OVERRIDES: merged(file.at(OVERRIDES))}
    for place, keys in ((MULTIPATH, ("wwid",)), (DEVICE, ("vendor", "product", "revision")), (PROTOCOL, ("type",))):
        for section in file.at(place):
            settings = merged([section])
            name = " ".join(settings[key] for key in keys if key in settings)
            sections.setdefault(name, {}).update(settings)
    return sections
