"""Which hosts get the `recheck_wwid yes` default, and what the dry run of the level reports."""

from dataclasses import replace

import pytest

from apply.config.host_facts import NOBODY, NoHosts
from apply.config.model import build
from apply.config.recheck_wwid import is_recommended, level_remarks
from apply.files.render import MAIN, keeping_overrides, render
from apply.options.option import Version
from apply.syntax.reader import read
from store.document import Document

LUN: Document = {"wwid/3624a9370e92ace0b12e941bf000cb4d5": {}}
BOOKWORM = (0, 9, 4)


def section(name: str, value: str) -> str:
    return f"{name} {{\n\trecheck_wwid {value}\n}}\n"


def written(document: Document, level: int = 4, version: Version | None = BOOKWORM, host_file: str = "") -> str | None:
    """Return the value of the keyword in the main file."""
    rendered = render(build(document, {}, level), digest="d", tools_version=version, host_files=["", host_file])
    assert rendered.skipped == ()
    return read(rendered.files[MAIN].content.decode()).merged("defaults").get("recheck_wwid")


def test_the_default_begins_at_level_4() -> None:
    assert [written(LUN, level) for level in (1, 2, 3, 4)] == [None, None, None, "yes"]


@pytest.mark.parametrize(("version", "expected"), [((0, 8, 5), None), ((0, 8, 6), "yes"), (None, "yes")])
def test_releases_without_the_keyword_get_neither_the_default_nor_a_warning(version: Version | None, expected: str | None) -> None:
    assert written(LUN, version=version) == expected


def test_an_empty_configuration_writes_no_default() -> None:
    empty = build({}, {}, 4)
    assert render(empty, digest="d", tools_version=BOOKWORM).files == {}
    assert render(empty, digest="d", tools_version=BOOKWORM, kept={"36001": "in-use"}).main.defaults == {}


def test_the_configuration_takes_precedence() -> None:
    assert written({**LUN, "defaults": {"recheck-wwid": "no"}}) == "no"
    assert written({**LUN, "defaults": {"recheck-wwid": "yes"}}, host_file=section("defaults", "no")) == "yes"
    assert written({**LUN, "overrides": {"text": section("defaults", "no")}}) is None


@pytest.mark.parametrize(
    ("host_file", "expected"),
    [
        (section("defaults", "no"), None),
        (section("defaults", '"0"').replace("\n", "\r\n"), None),
        (section("defaults", "yes"), None),
        (section("overrides", "no"), None),
        (section("defaults", "sometimes"), "yes"),
        ("defaults {\n#\trecheck_wwid no\n}\n", "yes"),
        ('devices {\n\tdevice {\n\t\tvendor "A"\n\t\tproduct "B"\n\t\trecheck_wwid no\n\t}\n}\n', "yes"),
    ],
)
def test_a_valid_host_wide_value_in_a_file_of_the_host_takes_precedence(host_file: str, expected: str | None) -> None:
    assert written(LUN, host_file=host_file) == expected


def test_the_files_of_the_host_also_count_while_it_keeps_its_previous_overrides() -> None:
    previous = render(build({"overrides": {"text": "blacklist {\n}\n"}}, {}, 4), digest="d", tools_version=BOOKWORM)
    faulty = build({**LUN, "overrides": {"text": "devices {\n"}}, {}, 4)
    rendered = render(faulty, digest="d", tools_version=BOOKWORM, host_files=[section("defaults", "no")])
    kept = keeping_overrides(rendered, previous.files["95-pathmesh-overrides.conf"])
    assert kept is not rendered and "recheck_wwid" not in kept.main.defaults


def test_it_is_recommended_only_where_it_is_supported_disabled_and_undecided() -> None:
    model, disabled = build(LUN, {}, 3), read(section("defaults", "no"))
    assert is_recommended(model, disabled, [])
    assert not is_recommended(model, read("defaults {\n}\n"), [])
    assert not is_recommended(model, disabled, [section("defaults", "no")])
    assert not is_recommended(replace(model, level=4), disabled, [])
    assert not is_recommended(build({}, {}, 3), disabled, [])
    assert not is_recommended(build({**LUN, "defaults": {"recheck-wwid": "no"}}, {}, 3), disabled, [])


class OldTools(NoHosts):
    def oldest_tools(self) -> tuple[Version, str]:
        return (0, 8, 5), "n7"


def test_the_dry_run_describes_the_default_only_when_the_level_brings_it() -> None:
    def remarks(document: Document, before: int, after: int, hosts: NoHosts = NOBODY) -> str:
        return "".join(remark.message for remark in level_remarks(build(document, {}, before), build(document, {}, after), hosts))

    assert "whole host" in remarks(LUN, 1, 4) and "older" not in remarks(LUN, 3, 4)
    assert "older than 0.8.6, such as n7" in remarks(LUN, 3, 4, OldTools())
    assert "no longer empty" in remarks({}, 3, 4)
    assert remarks(LUN, 2, 3) == remarks(LUN, 4, 5) == remarks({"defaults": {"recheck-wwid": "no"}}, 3, 4) == ""
