"""Generated configurations in the real parser of each release.

Pathmesh must read from the reply what the files contain, and the simulator must give the same reply.
"""

import re
from collections import Counter, defaultdict
from functools import cache
from typing import NamedTuple

import pytest

from agent.demo.setups.catalogue import SETUPS
from apply.config.model import build_model
from apply.files.audit.unused_settings import unloaded_settings
from apply.files.render import MAIN_DROP_IN, render_drop_ins
from apply.multipathd.config_reply import read_config_reply
from apply.multipathd.topology import DaemonSnapshot, Map, Topology
from apply.syntax.effective_value import same_value
from apply.syntax.reader import Statement, read_conf
from scripts.hostlab.checks import dropin
from tests.apply.simulated.real_parser import built_in_reply, other_arrays, simulator_differences
from tests.support.configurations.generator import generate
from tests.support.configurations.keywords import SYNONYMS
from tests.support.configurations.model import ARRAY_DISKS, MAIN_FILE, OVERRIDES_FILE, Section, Setting

SEEDS = range(200)
MORE_SEEDS = range(200, 1500)
each_sample = pytest.mark.parametrize("seeds", [SEEDS, pytest.param(MORE_SEEDS, marks=pytest.mark.nightly)], ids=["first", "more"])
pytestmark = pytest.mark.slow

FILTERS = ("blacklist", "blacklist_exceptions")
IDENTIFIERS = {"device": ("vendor", "product", "revision"), "protocol": ("type",), "multipath": ("wwid",)}
IGNORED_KEYWORDS = {"config_dir", "multipath_dir", "getuid_callout", "pg_timeout", "disable_changed_wwids"}
ACCESS_KEYWORDS = {"mode", "uid", "gid"}
STATE_FILES = {"bindings_file", "wwids_file", "prkeys_file"}


class Case(NamedTuple):
    """The files of a seed, their sections in the daemon's reading order, and the real parser's result."""

    seed: int
    files: dict[str, bytes]
    sections: list[Section]
    result: dropin.ParserResult

    def describe(self):
        return f"seed {self.seed}\n" + "".join(f"--- {name}\n{content.decode()}" for name, content in self.files.items())


def as_section(statement):
    entries = [as_section(child) if child.value is None else Setting(child.keyword, child.value) for child in statement.children]
    return Section(statement.keyword, tuple(entries))


def host_of(seed, version):
    """Return the files on the host of a seed, and their sections. Overrides that Pathmesh refuses do not get there."""
    configuration = generate(seed, ".".join(map(str, version)))
    document = {f"wwid/{wwid}": options for wwid, options in configuration.luns.items()}
    document["defaults"] = configuration.defaults
    document["overrides"] = {"text": configuration.overrides.text}
    own_texts = [file.text for file in configuration.host_files.values()]
    rendered = render_drop_ins(build_model(document, {}, level=4), digest="d", tools_version=version, host_files=own_texts)

    files = {name: file.text.encode() for name, file in configuration.host_files.items()}
    files.update({f"conf.d/{name}": file.content for name, file in rendered.files.items()})
    sections = {name: file.sections for name, file in configuration.files.items()}
    sections[f"conf.d/{MAIN_DROP_IN}"] = as_section(read_conf(rendered.files[MAIN_DROP_IN].content.decode())).sections
    names = sorted(files, key=lambda name: (name != MAIN_FILE, name))
    return {name: files[name] for name in names}, [section for name in names for section in sections[name]]


@cache
def cases(debian, seeds):
    hosts = [host_of(seed, dropin.version(debian)) for seed in seeds]
    results = dropin.check_each([files for files, _ in hosts], of=debian)
    return [Case(seed, files, sections, result) for seed, (files, sections), result in zip(seeds, hosts, results, strict=True)]


# -- What a configuration contains ------------------------------------------------------------------------------------


def settings_of(sections):
    """Return the last value of each setting, by its place and its keyword."""
    settings = {}
    for top in sections:
        if top.name in FILTERS:
            continue
        for _, section in top.walk():
            values = {SYNONYMS.get(keyword, keyword): value for keyword, value in section.settings}
            place = (section.name, *(values.get(keyword) for keyword in IDENTIFIERS.get(section.name, ())))
            settings.update({(place, keyword): value for keyword, value in values.items()})
    return settings


def rules_of(sections):
    """Return the distinct rules of the blacklist and of its exceptions, by section and kind."""
    rules = defaultdict(list)
    for section in sections:
        if section.name not in FILTERS:
            continue
        for entry in section.entries:
            kind, rule = ("device", dict(entry.settings)) if isinstance(entry, Section) else entry
            if rule not in rules[section.name, kind]:
                rules[section.name, kind].append(rule)
    return rules


# -- What the daemon makes of it --------------------------------------------------------------------------------------


def kept_settings(case, debian):
    """Return the settings of the files, as the daemon keeps them."""
    ignored = IGNORED_KEYWORDS | STATE_FILES if dropin.version(debian) >= (0, 9, 7) else IGNORED_KEYWORDS
    ignored = ignored | dropin.misprinted_keywords(debian)
    settings = {(place, keyword): value for (place, keyword), value in settings_of(case.sections).items() if keyword not in ignored}
    interval, longest = (("defaults",), "polling_interval"), (("defaults",), "max_polling_interval")
    if interval in settings and longest in settings:
        settings[interval] = min(settings[interval], settings[longest], key=int)
    if any("not compiled in" in warning for warning in case.result.warnings):
        del settings[("defaults",), "marginal_pathgroups"]
    return settings


def contested_access(sections):
    """Return the owners and modes of the WWIDs for which several sections set some. The daemon does not merge them one by one."""
    multipaths = [dict(section.settings) for top in sections if top.name == "multipaths" for section in top.sections]
    uses = Counter(values["wwid"] for values in multipaths if values.keys() & ACCESS_KEYWORDS)
    return {(("multipath", wwid), keyword) for wwid, count in uses.items() if count > 1 for keyword in ACCESS_KEYWORDS}


def is_read_as_written(place, keyword, written, read):
    actual = read.get((place, keyword))
    if same_value(keyword, written, actual):
        return True
    # When the daemon merges equal device sections, it replaces this feature with an option.
    other_features = [word for word in written.split()[1:] if word != "queue_if_no_path"]
    is_replaced = actual is not None and actual.split()[1:] == other_features and (place, "no_path_retry") in read
    return place[0] == "device" and keyword == "features" and is_replaced


def as_printed(rules):
    """Join each device rule that has only a vendor with a following one that has only a product. The daemon prints both alike."""
    printed = []
    for rule in rules:
        if printed and isinstance(rule, dict) and list(printed[-1]) == ["vendor"] and list(rule) == ["product"]:
            printed[-1] = {**printed[-1], **rule}
        else:
            printed.append(rule)
    return [rule for number, rule in enumerate(printed) if rule not in printed[:number]]


def misread(case, debian):
    """Return everything that Pathmesh reads from the reply otherwise than the files have it."""
    reply = as_section(read_config_reply(case.result.effective)).sections
    read = settings_of(reply)
    written = kept_settings(case, debian)
    contested = contested_access(case.sections)
    wrong = []
    for (place, keyword), value in written.items():
        if (place, keyword) not in contested and not is_read_as_written(place, keyword, value, read):
            wrong.append(f"{place} {keyword}: wrote {value!r}, read {read.get((place, keyword))!r}")
    for place, keyword in read.keys() - written.keys():
        has_built_in_values = place[0] in ("defaults", "device")
        if not has_built_in_values:
            wrong.append(f"{place} {keyword}: wrote nothing, read {read[place, keyword]!r}")
    read_rules = rules_of(reply)
    for kind, rules in rules_of(case.sections).items():
        expected = as_printed(rules)
        # The built-in rules follow those of the files.
        if read_rules[kind][: len(expected)] != expected:
            wrong.append(f"{kind}: wrote {expected}, read {read_rules[kind][: len(expected)]}")
    return wrong


def reported_as_unread(case):
    """Return the settings of which the audit would claim that multipathd has not read them."""
    statements = [statement for content in case.files.values() for statement in read_conf(content.decode()).children]
    maps = tuple(Map(uuid=disk.wwid, name=disk.wwid, vend=disk.vendor, prod=disk.product) for disk in ARRAY_DISKS)
    daemon = DaemonSnapshot(1, read_config_reply(case.result.effective), Topology(maps), {})
    return [str(miss) for miss in unloaded_settings(Statement("", None, children=statements), daemon)]


# -- The tests --------------------------------------------------------------------------------------------------------


def assert_all_pass(all_cases, judge):
    failures = [(case, faults) for case in all_cases if (faults := judge(case))]
    if failures:
        first, faults = failures[0]
        seeds = " ".join(str(case.seed) for case, _ in failures)
        pytest.fail("\n".join([f"{len(failures)} of {len(all_cases)} seeds fail: {seeds}", *faults, first.describe()]), pytrace=False)


@each_sample
def test_pathmesh_reads_what_the_files_contain(debian, seeds):
    assert_all_pass(cases(debian, seeds), lambda case: misread(case, debian))


@each_sample
def test_no_setting_of_the_files_is_reported_as_unread(debian, seeds):
    assert_all_pass(cases(debian, seeds), reported_as_unread)


@each_sample
def test_the_simulator_gives_the_same_reply(debian, seeds):
    assert_all_pass(cases(debian, seeds), lambda case: simulator_differences(case.files, case.result.effective, debian))


@pytest.mark.parametrize("later", ["gid 0", "uid 7", "mode 0660\ngid 3", "failback manual"])
def test_the_simulator_merges_owners_and_modes_as_the_parser_does(debian, later):
    sections = "".join(f"multipath {{\nwwid w\n{settings}\n}}\n" for settings in ("mode 0600\ngid 6", later))
    files = {MAIN_FILE: f"multipaths {{\n{sections}}}\n".encode()}
    assert simulator_differences(files, dropin.check_each([files], of=debian)[0].effective, debian) == []


def test_the_seeds_reach_the_quirks_of_the_reply(debian):
    all_cases = cases(debian, SEEDS)
    assert sum(case.result.effective.count("{\n") != case.result.effective.count("}\n") for case in all_cases) > 30
    assert sum(any("duplicate device section" in warning for warning in case.result.warnings) for case in all_cases) > 10
    assert sum(OVERRIDES_FILE in case.files for case in all_cases) > 80


@pytest.mark.parametrize(
    ("line", "changed"),
    [
        (r'\n\t\talias ".*"', r'\n\t\talias "another"'),
        (r"\noverrides \{", r"\g<0>\n\trr_min_io 77"),
        (r"\nblacklist_exceptions \{", r'\g<0>\n\twwid "another"'),
    ],
)
def test_both_judges_notice_a_changed_reply(debian, line, changed):
    case = next(case for case in cases(debian, SEEDS) if "\t\talias " in case.result.effective)
    reply = re.sub(line, changed, case.result.effective, count=1)
    assert misread(case._replace(result=dropin.ParserResult(case.result.warnings, reply)), debian)
    assert simulator_differences(case.files, reply, debian)


def test_the_simulator_has_every_built_in_entry_for_the_arrays_of_the_demo(debian):
    wirings = [setup(["n1"]) for setup in SETUPS.values()]
    arrays = {(pool.vendor, pool.product) for wiring in wirings for pool in wiring.pools if wiring.transport != "nvme"}
    for vendor, product in other_arrays(debian).values():
        assert not [array for array in arrays if re.search(vendor, array[0]) and re.search(product, array[1])]
    assert simulator_differences({}, built_in_reply(debian), debian) == []
