"""A generated series of a host's multipath files. Each differs from the one before in a few sections, so that lines are also removed."""

import random
from typing import NamedTuple

from scripts.hostlab.node import CONF_DIR

FILES = ("/etc/multipath.conf", f"{CONF_DIR}/10-local.conf", f"{CONF_DIR}/99-late.conf")
"""In reading order."""
BUILT_IN_PATTERNS = {"NETAPP": ("NETAPP", "LUN"), "IBM": ("IBM", "^2145"), "LIO-ORG": ("(LIO-ORG|SUSE)", ".*")}
"""The patterns of multipathd's own entries, by vendor. It merges a section that has the same patterns into its entry."""

_MAX_SECTIONS = 7
_RETRIES = ("fail", "queue", "0", "1", "7", "12", "30", "300")
_FEATURES = ("1 queue_if_no_path", "1 queue_if_no_path", "0", "2 pg_init_retries 9", "3 queue_if_no_path pg_init_retries 9")


class Section(NamedTuple):
    file: str
    text: str


def generate(seed, disks, devices):
    """Yield the texts of all files by path, without end. `devices` has the names of each disk's paths, by WWID."""
    rng = random.Random(seed)
    sections = []
    while True:
        for _ in range(max(rng.randrange(3), len(sections) + 2 - _MAX_SECTIONS)):
            if sections:
                sections.pop(rng.randrange(len(sections)))
        # A map whose paths stay hidden has no queueing to compare, so blacklists last less long.
        sections = [section for section in sections if not section.text.startswith("blacklist") or rng.random() < 0.6]
        for _ in range(rng.randint(1, 2)):
            disk = rng.choice(disks)
            kind = rng.choice(_KINDS)
            texts = _filters(rng, disk, devices[disk.wwid]) if kind is _filters else [kind(rng, disk)]
            sections += [Section(rng.choice(FILES), text) for text in texts]
        yield {file: "".join(section.text for section in sections if section.file == file) for file in FILES}


def _block(name, *lines):
    return "".join(line.rstrip("\n") + "\n" for line in (f"{name} {{", *lines, "}"))


def _queueing_lines(rng):
    lines = {
        f"no_path_retry {'soon' if rng.random() < 0.05 else rng.choice(_RETRIES)}": 0.7,
        f'features "{rng.choice(_FEATURES)}"': 0.35,
        f"flush_on_last_del {rng.choice(('yes', 'no'))}": 0.25,
    }
    return [line for line, chance in lines.items() if rng.random() < chance]


def _defaults(rng, _):
    return _block("defaults", *_queueing_lines(rng))


def _intervals(rng, _):
    lines = (f"polling_interval {rng.choice((1, 2, 10))}", f"max_polling_interval {rng.choice((3, 8, 40))}")
    return _block("defaults", *rng.sample(lines, rng.randint(1, 2)))


def _overrides(rng, _):
    return _block("overrides", *_queueing_lines(rng))


def _device(rng, disk):
    built_in = BUILT_IN_PATTERNS.get(disk.vendor, (disk.vendor, disk.product))
    vendor, product = rng.choice((built_in, built_in, built_in, (f"^{disk.vendor}", disk.product), (".*", ".*"), (disk.vendor, "other")))
    return _block("devices", _block("device", f'vendor "{vendor}"', f'product "{product}"', *_queueing_lines(rng)))


def _lun(rng, disk):
    return _block("multipaths", _block("multipath", f"wwid {disk.wwid}", *_queueing_lines(rng)))


def _filters(rng, disk, devices):
    """Return a blacklist, and often an exception. That only has an effect if it is of the same kind."""
    rules = (
        f'devnode "^{devices[0]}$"',
        f'devnode "^({"|".join(devices)})$"',
        f'wwid "{disk.wwid}"',
        _block("device", f'vendor "{disk.vendor}"', 'product ".*"'),
    )
    rule = rng.choice(rules)
    exception = rng.choice((rule, rule, rng.choice(rules), ""))
    return [_block("blacklist", rule), *([_block("blacklist_exceptions", exception)] if exception else [])]


_KINDS = (_defaults, _intervals, _intervals, _overrides, _device, _device, _device, _device, _lun, _filters, _filters)
