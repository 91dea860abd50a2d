"""A seeded generator of configurations as admins write them: Pathmesh's options and overrides, and the host's own files.

Every configuration is valid for multipathd. Most are harmless, and a few hide a LUN, use a value that the disks reject, or contradict
Pathmesh. The generator neither knows nor predicts which.
"""

from random import Random

from tests.support.configurations import keywords
from tests.support.configurations.keywords import DEFAULTS, DEVICE, KEYWORDS, MULTIPATH, NEW, OVERRIDES, PROTOCOL
from tests.support.configurations.model import (
    ABSENT_WWID,
    ARRAY_DISKS,
    DISK_WITHOUT_MAP,
    DISKS,
    MAIN_FILE,
    ConfFile,
    Configuration,
    Section,
    Setting,
)

_RISK = 0.04
"""How often a choice is one that may be refused or do harm."""
_DROP_INS = {"conf.d/10-vendor.conf": 0.4, "conf.d/92-site.conf": 0.1, "conf.d/99-local.conf": 0.25}
"""The host's drop-ins before, between and after those of Pathmesh, and how often each exists."""
_SEVERAL_MODELS = ((".*", ".*"), ("NETAPP|PURE", ".*"), ("^(IBM|ACME)", ".*"), (".*", "Array"), ("LAB|NETAPP", "."))
_BUILT_IN_MODELS = (("NETAPP", "LUN"), ("IBM", "^2145"), ("PURE", "FlashArray"))
_ABSENT_MODELS = (("DGC", ".*"), ("3PARdata", "VV"), ("COMPELNT", "Compellent Vol"), ("HITACHI", "^OPEN-"))
_PROTOCOLS = ("scsi:fcp", "scsi:iscsi", "scsi:sas", "scsi:unspec")
_ALIASES = ("data", "vm-pool_", "db.log", "0backup", "ORA+ASM")

# Each kind of entry has rules for disks that the host lacks or does not map, and rules that match the arrays' LUNs.
_HARMLESS_RULES = {
    "devnode": ("^(ram|raw|loop|fd|md|dm-|sr|scd|st)[0-9]*", "^hd[a-z]", "^nvme", "!^(sd[a-z]|dasd[a-z])"),
    "wwid": (ABSENT_WWID, DISK_WITHOUT_MAP.wwid, "^35000c5", "^eui\\."),
    "property": ("ID_USB_DRIVER", "^ID_ATA$"),
    "protocol": ("scsi:ata", "scsi:(sbp|adt)", "nvme:pcie"),
    "vendor": ("ATA", "^QEMU", "^LAB"),
    "product": ("Virtual disk", "^PERC", "SPARE"),
    "device": (("DELL", "PERC.*"), ("HP", "LOGICAL VOLUME"), ("LAB", ".*")),
}
_MATCHING_RULES = {
    "devnode": ("^sd[a-z]+",),
    "wwid": (".*", "^36001405", ARRAY_DISKS[0].wwid),
    "property": ("(SCSI_IDENT_|ID_WWN)", "ID_SERIAL"),
    "protocol": ("^scsi:",),
    "vendor": ("NETAPP", ".*"),
    "product": ("Array", "2145"),
    "device": (("PURE", "FlashArray"), (".*", ".*")),
}
RULE_KINDS = tuple(_HARMLESS_RULES)
"""The kinds of blacklist entries. `vendor` and `product` are device entries with only that keyword."""


def generate(seed: int, release: str = NEW) -> Configuration:
    """Return the configuration of a seed, with the keywords of a release of multipath-tools."""
    return _Admin(Random(seed), release).configuration(seed)


class _Admin:
    def __init__(self, random, release):
        self._random = random
        self._release = release
        self._models = []
        """The vendors and products of the device sections so far, so that later sections can repeat them."""

    def configuration(self, seed):
        disks = sorted(self._random.sample(ARRAY_DISKS, self._random.randint(2, len(ARRAY_DISKS))))
        luns = {disk.wwid: self._lun_options(number) for number, disk in enumerate(disks)}
        new_luns = frozenset(disk.wwid for disk in disks[1:] if self._chance(0.2))
        defaults = self._options(DEFAULTS, self._random.randint(0, 5), {**keywords.OWN_OPTIONS, **keywords.OWN_DEFAULTS})
        host_files = {}
        if self._chance(0.9):
            host_files[MAIN_FILE] = self._file(density=0.7)
        for name, probability in _DROP_INS.items():
            if self._chance(probability):
                host_files[name] = self._file(density=0.3)
        overrides = self._file(density=0.45, through_pathmesh=True) if self._chance(0.7) else ConfFile((), "")
        return Configuration(seed, self._release, defaults, luns, new_luns, overrides, host_files)

    def _chance(self, probability):
        return self._random.random() < probability

    # -- settings and options -----------------------------------------------------------------------------------------

    def _draw(self, offered, count, release):
        """Return values for about `count` of the offered keywords."""
        popular = [name for name in keywords.POPULAR if name in offered]
        names = []
        for _ in range(count):
            name = self._random.choice(popular if self._chance(0.45) else offered)
            group = next((group for group in keywords.GROUPS if name in group), None)
            names += group if group and not self._chance(_RISK) else [name]
        return {name: self._value(name, release) for name in names}

    def _value(self, name, release):
        keyword = KEYWORDS[name]
        if keyword.risky_values and self._chance(2 * _RISK):
            return self._random.choice(keyword.risky_values)
        return self._random.choice(keyword.values_in(release))

    def _options(self, place, count, own_options):
        offered = keywords.option_keywords(place)
        if place == MULTIPATH and not self._chance(0.2):
            # The manual says that an array with ALUA decides these itself.
            offered = [name for name in offered if name not in ("prio", "prio_args", "path_grouping_policy")]
        options = {name.replace("_", "-"): value for name, value in self._draw(offered, count, NEW).items()}
        if "path-selector" in options:
            options["path-selector"] = options["path-selector"].removesuffix(" 0")
        if "prio-args" in options:
            options["prio"] = "alua"
        if self._chance(0.25):
            name = self._random.choice(list(own_options))
            options[name] = self._random.choice(own_options[name])
        return options

    def _lun_options(self, number):
        options = self._options(MULTIPATH, self._random.randint(0, 3), keywords.OWN_OPTIONS)
        if self._chance(0.6):
            options["alias"] = f"{self._random.choice(_ALIASES)}{number}"
        return options

    def _settings(self, place, most, through_pathmesh):
        offered = keywords.keywords_at(place, self._release)
        if through_pathmesh and not self._chance(_RISK):
            offered = [name for name in offered if name not in keywords.FIXED_BY_PATHMESH]
        values = self._draw(offered, self._random.randint(1, most), self._release)
        return tuple(Setting(name, value) for name, value in values.items())

    # -- sections -----------------------------------------------------------------------------------------------------

    def _file(self, density, through_pathmesh=False):
        sections = []
        if self._chance(density * 1.3):
            sections.append(Section("defaults", self._settings(DEFAULTS, 8, through_pathmesh)))
        if self._chance(density):
            sections.append(self._rules("blacklist", matching=_RISK))
        if self._chance(density * 0.6):
            sections.append(self._rules("blacklist_exceptions", matching=0.7))
        if self._chance(density * 1.3):
            sections.append(Section("devices", tuple(self._device(through_pathmesh) for _ in range(self._random.randint(1, 3)))))
        if self._chance(density * 0.6):
            sections.append(self._overrides(through_pathmesh))
        if self._chance(_RISK / 4 if through_pathmesh else density * 0.6):
            wwids = self._random.sample([*(disk.wwid for disk in DISKS), ABSENT_WWID], self._random.randint(1, 3))
            sections.append(Section("multipaths", tuple(map(self._multipath, wwids))))
        if self._chance(0.1):
            sections.append(Section("devices", (self._device(through_pathmesh),)))
        if self._chance(0.1):
            sections.append(Section("defaults", self._settings(DEFAULTS, 2, through_pathmesh)))
        if self._chance(0.3):
            self._random.shuffle(sections)
        return ConfFile(tuple(sections), self._text(sections))

    def _rules(self, name, matching):
        entries = []
        for kind in self._random.sample(RULE_KINDS, self._random.randint(1, 3)):
            # An exception by property blacklists every disk that lacks the property.
            must_match = (name, kind) == ("blacklist_exceptions", "property")
            rules = _MATCHING_RULES if must_match or self._chance(matching) else _HARMLESS_RULES
            rule = self._random.choice(rules[kind])
            if kind == "device":
                entries.append(Section("device", (Setting("vendor", rule[0]), Setting("product", rule[1]))))
            elif kind in ("vendor", "product"):
                entries.append(Section("device", (Setting(kind, rule),)))
            else:
                entries.append(Setting(kind, rule))
        return Section(name, tuple(entries))

    def _device(self, through_pathmesh):
        exact = [(disk.vendor, disk.product) for disk in DISKS]
        kinds = [exact, exact, _SEVERAL_MODELS, _BUILT_IN_MODELS, _ABSENT_MODELS, self._models or exact]
        vendor, product = self._random.choice(self._random.choice(kinds))
        self._models.append((vendor, product))
        return Section("device", (Setting("vendor", vendor), Setting("product", product), *self._settings(DEVICE, 7, through_pathmesh)))

    def _overrides(self, through_pathmesh):
        entries = self._settings(OVERRIDES, 5, through_pathmesh)
        if self._chance(0.3):
            protocol = Setting("type", self._random.choice(_PROTOCOLS))
            entries += (Section("protocol", (protocol, *self._settings(PROTOCOL, 3, through_pathmesh))),)
        return Section("overrides", entries)

    def _multipath(self, wwid):
        alias = (Setting("alias", f"local{wwid[14:16]}"),) if self._chance(0.4) else ()
        return Section("multipath", (Setting("wwid", wwid), *alias, *self._settings(MULTIPATH, 4, through_pathmesh=False)))

    # -- text ---------------------------------------------------------------------------------------------------------

    def _text(self, sections):
        indent = self._random.choice(("\t", "  ", "        "))
        return "".join(f"{line}\n" for section in sections for line in self._lines(section, indent))

    def _lines(self, section, indent):
        yield f"{section.name} {{"
        for entry in section.entries:
            if self._chance(0.04):
                yield f"{indent}# no_path_retry 99"
            lines = self._lines(entry, indent) if isinstance(entry, Section) else [self._line(entry)]
            yield from (indent + line for line in lines)
        yield "}"

    def _line(self, setting):
        is_word = setting.value.replace("_", "").isalnum()
        value = setting.value if is_word and self._chance(0.8) else f'"{setting.value}"'
        gap = self._random.choice((" ", " ", "\t", "    "))
        comment = "  # as the vendor recommends" if self._chance(0.04) else ""
        return f"{setting.keyword}{gap}{value}{comment}"
