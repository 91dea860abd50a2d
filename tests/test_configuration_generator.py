"""The seeds that run every night cover every keyword, every kind of blacklist entry, and sections that overlap."""

import re
from collections import Counter
from functools import cache

import pytest

from apply.options.tables import OPTION_TABLES, Scope
from apply.syntax.keywords import FILE_GRAMMAR
from tests.support.configurations.generator import generate
from tests.support.configurations.keywords import DEVICE, RELEASES
from tests.support.configurations.model import DISK_WITHOUT_MAP, DISKS, NIGHTLY_SEEDS

each_release = pytest.mark.parametrize("release", RELEASES)


@cache
def configurations(release):
    return [generate(seed, release) for seed in NIGHTLY_SEEDS]


def sections(release):
    files = [file for configuration in configurations(release) for file in configuration.files.values()]
    return [found for file in files for top in file.sections for found in top.walk()]


def known_keywords(grammar, version, place=""):
    known = {(place, name) for name, keyword in grammar.keywords.items() if keyword.since <= version}
    for name, inner in grammar.sections.items():
        known |= known_keywords(inner, version, f"{place}/{name}".lstrip("/"))
    return known


@each_release
def test_the_files_have_every_keyword_of_the_release_at_each_of_its_places(release):
    written = {(place, setting.keyword) for place, section in sections(release) for setting in section.settings}
    assert written == known_keywords(FILE_GRAMMAR, tuple(map(int, release.split("."))))


@each_release
def test_every_option_is_set(release):
    defaults = {name for configuration in configurations(release) for name in configuration.defaults}
    of_luns = {name for configuration in configurations(release) for options in configuration.luns.values() for name in options}
    assert defaults == set(OPTION_TABLES[Scope.DEFAULTS])
    # These two decide whether a node has the LUN at all.
    assert of_luns == set(OPTION_TABLES[Scope.WWID]) - {"disable", "nodes"}


@each_release
@pytest.mark.parametrize("parent", ["blacklist", "blacklist_exceptions"])
def test_device_rules_have_a_vendor_or_a_product_or_both(release, parent):
    shapes = {tuple(dict(section.settings)) for place, section in sections(release) if place == f"{parent}/device"}
    assert shapes == {("vendor",), ("product",), ("vendor", "product")}


@each_release
def test_device_sections_overlap(release):
    seen = Counter()
    for configuration in configurations(release):
        devices = [dict(section.settings) for file in configuration.files.values() for section in file.at(DEVICE)]
        models = [(device["vendor"], device["product"]) for device in devices]
        matches = [[d for d in DISKS if re.search(vendor, d.vendor) and re.search(product, d.product)] for vendor, product in models]
        keywords = {keyword for device in devices for keyword in device}
        seen["a section for several models"] += any(len(disks) > 1 for disks in matches)
        seen["equal sections"] += len(set(models)) < len(models)
        seen["both synonyms"] += {"checker", "path_checker"} <= keywords
    assert min(seen.values()) >= 10, seen


def test_a_seed_always_gives_the_same_configuration_and_never_configures_the_disk_without_a_map():
    for configuration in configurations(RELEASES[0]):
        assert configuration == generate(configuration.seed, RELEASES[0])
        assert DISK_WITHOUT_MAP.wwid not in configuration.luns
