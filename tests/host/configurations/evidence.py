"""Parsers for the output of dmsetup, multipathd and `multipath`. They share nothing with Pathmesh's own."""

import re
from collections import defaultdict
from typing import NamedTuple

_TIME = re.compile(r"^(?:[0-9.]+|\w{3} +\d+ [\d:]+) \| ", re.MULTILINE)
_CHOICE = re.compile(r'^(\S+): ([a-z_ ]+) = "?(.*?)"? \((?:inherited )?setting(?::| from) ([^)]*)\)', re.MULTILINE)
_SYNONYMS = {
    "flush_on_last_del": {"yes": "always", "no": "unused"},
    "find_multipaths": {"yes": "on", "no": "off"},
}


def is_same(keyword, first, second):
    """Return whether two spellings mean the same value."""
    synonyms = _SYNONYMS.get(keyword, {})
    return synonyms.get(first, first) == synonyms.get(second, second)


class KernelMap(NamedTuple):
    name: str
    device: str
    works: bool
    features: list[str]
    selectors: set[str]
    groups: list[int]
    """The number of paths in each group."""


def kernel_maps(outputs):
    """Return the kernel's maps by WWID. Without the subject `table`, they have only their names and states."""
    attributes = defaultdict(dict)
    for device, attribute, value in re.findall(r"^/sys/block/(dm-\d+)/dm/(\w+):(.*)", outputs["names"], re.MULTILINE):
        attributes[device][attribute] = value
    states = dict(re.findall(r"^(\S+): (.*)", outputs["status"], re.MULTILINE))
    tables = dict(re.findall(r"^(\S+): \d+ \d+ multipath (.*)", outputs.get("table", ""), re.MULTILINE))
    maps = {}
    for device, values in attributes.items():
        name = values["name"]
        count, *words = tables.get(name, "0").split()
        groups = re.findall(r"([a-z]+(?:-[a-z]+)+) \d+ (\d+) \d+ \d+:", tables.get(name, ""))
        works = re.search(r":\d+ A ", states.get(name, "")) is not None
        selectors = {selector for selector, _ in groups}
        sizes = [int(paths) for _, paths in groups]
        maps[values["uuid"].removeprefix("mpath-")] = KernelMap(name, device, works, words[: int(count)], selectors, sizes)
    return maps


class PrintedConfig:
    """The output of `multipathd show config` or `multipath -t`. Its braces can be unbalanced, so only the indentation counts."""

    def __init__(self, text):
        bodies = dict(re.findall(r"^(\w+) \{\n(.*?)^\}", text, re.MULTILINE | re.DOTALL))
        self.defaults = _settings(bodies["defaults"], depth=1)
        self.devices = [_settings(body, depth=2) for body in bodies["devices"].split("\tdevice {")[1:]]
        luns = [_settings(body, depth=2) for body in bodies.get("multipaths", "").split("\tmultipath {")[1:]]
        self.sections = {
            "defaults": self.defaults,
            "overrides": _settings(bodies["overrides"], depth=1),
            "protocols": {"text": re.findall(r"^\t\t.*", bodies["overrides"], re.MULTILINE)},
            "devices": dict(enumerate(self.devices)),
            "blacklist": dict.fromkeys(bodies["blacklist"].splitlines(), "present"),
            "blacklist_exceptions": dict.fromkeys(bodies["blacklist_exceptions"].splitlines(), "present"),
            **{lun["wwid"]: lun for lun in luns},
        }

    def differences(self, other):
        """Return the section, the keyword and both values of each difference."""
        found = []
        for name in {**self.sections, **other.sections}:
            first, second = self.sections.get(name, {}), other.sections.get(name, {})
            found += [(name, key, first.get(key), second.get(key)) for key in {**first, **second} if first.get(key) != second.get(key)]
        return found


def _settings(body, depth):
    return dict(re.findall(rf'^\t{{{depth}}}(\w+) "?([^{{].*?|)"?$', body, re.MULTILINE))


class Choice(NamedTuple):
    """A value that the tools have selected, and their words for its origin."""

    value: str
    origin: str


class DryRun:
    """What `multipath -d -v3` would make of a set of files."""

    def __init__(self, outputs, devices):
        self.config = PrintedConfig(outputs["config"])
        self.warnings = outputs["warnings"]
        self._log = _TIME.sub("", outputs["log"])
        self._devices = devices
        self._choices = defaultdict(dict)
        for subject, keyword, value, origin in _CHOICE.findall(self._log):
            self._choices[subject][keyword.replace(" ", "_")] = Choice(value, origin)

    def name(self, wwid):
        """Return the name of a LUN's map, or None if it gets no map."""
        alias = self._choices[wwid].get("alias")
        return alias.value if alias else None

    def choices(self, wwid):
        """Return the values of a LUN's map and of its first path, by keyword."""
        return {**self._choices[self._devices[wwid][0]], **self._choices[wwid], **self._choices[self.name(wwid)]}

    def gets_friendly_name(self, wwid):
        return self.choices(wwid).get("user_friendly_names", Choice("no", "")).value == "yes"

    def is_blacklisted(self, wwid):
        """Return whether a rule hides a path. At this verbosity, 0.9.4 silently skips a path that a property hides."""
        return any(self._has_line(device, r".*blacklisted") or not self._has_line(device, "uid = ") for device in self._devices[wwid])

    def is_excepted(self, wwid, criterion):
        """Return whether an exception with this keyword matches all paths."""
        words = {"devnode": "device node name", "device": "vendor/product"}.get(criterion, criterion)
        return all(self._has_line(device, rf".*{words}.* whitelisted") for device in self._devices[wwid])

    def fails_checks(self, wwid):
        """Return whether the checker finds no working path. One that does not fit the disk may log no state at all."""
        return not any(self._has_line(device, r"\w+ state = (up|ghost|pending)") for device in self._devices[wwid])

    def _has_line(self, device, pattern):
        return re.search(rf"^{device}: {pattern}", self._log, re.MULTILINE) is not None


class DaemonPath(NamedTuple):
    checker: str
    priority: int
    state: str


def daemon_paths(outputs):
    """Return multipathd's paths by WWID."""
    paths = defaultdict(list)
    for _, wwid, checker, priority, state in _rows(outputs["paths"]):
        paths[wwid].append(DaemonPath(checker, int(priority), state))
    return paths


def daemon_queueing(outputs):
    """Return multipathd's words for the queueing of each map, by WWID."""
    return {wwid: queueing for wwid, _, queueing in _rows(outputs["maps"])}


class Host:
    """The state of the guest after a write."""

    def __init__(self, outputs):
        self.maps = kernel_maps(outputs)
        self.readable = outputs["reads"].splitlines()
        self.config = PrintedConfig(outputs["config"])
        self.kernel_log = outputs["kernel"]
        self.request_kb = {device: int(size) for device, size in re.findall(r"block/([\w-]+)/\S+:(\d+)", outputs["requests"])}
        self.failback = {wwid: failback.removeprefix("deferred:") for wwid, failback, _ in _rows(outputs["maps"])}
        self.queueing = daemon_queueing(outputs)
        self.paths = daemon_paths(outputs)

    def is_unchecked(self, wwid):
        """Return whether multipathd has no result for a path of a map, as with a checker that does not fit the disk."""
        return wwid in self.maps and any(path.state in ("undef", "i/o pending") for path in self.paths[wwid])


def _rows(text):
    return [[field.strip() for field in line.split("|")] for line in text.splitlines() if "|" in line]
