"""The `recheck_wwid yes` default: the hosts that get it, and its description in the dry run of a feature level."""

from dataclasses import replace

import pytest

from apply.config.host_facts import NO_HOST_FACTS, NoHostFacts
from apply.config.model import build_model
from apply.config.recheck_wwid import is_recommended, level_change_notices
from apply.files.render import MAIN_DROP_IN, keeping_overrides, render_drop_ins
from apply.options.option import ToolsVersion
from apply.syntax.reader import read_conf
from store.document import Document

LUN: Document = {"wwid/3624a9370e92ace0b12e941bf000cb4d5": {}}
BOOKWORM = (0, 9, 4)


def section(name: str, value: str) -> str:
    return f"{name} {{\n\trecheck_wwid {value}\n}}\n"


def written(document: Document, level: int = 4, version: ToolsVersion | None = BOOKWORM, host_file: str = "") -> str | None:
    """Return the value of the keyword in the main file."""
    rendered = render_drop_ins(build_model(document, {}, level), digest="d", tools_version=version, host_files=["", host_file])
    assert rendered.skipped == ()
    return read_conf(rendered.files[MAIN_DROP_IN].content.decode()).merged("defaults").get("recheck_wwid")


def test_the_default_begins_at_level_4() -> None:
    assert [written(LUN, level) for level in (1, 2, 3, 4)] == [None, None, None, "yes"]


@pytest.mark.parametrize(("version", "expected"), [((0, 8, 5), None), ((0, 8, 6), "yes"), (None, "yes")])
def test_releases_without_the_keyword_get_neither_the_default_nor_a_warning(version: ToolsVersion | None, expected: str | None) -> None:
    assert written(LUN, version=version) == expected


def test_an_empty_configuration_writes_no_default() -> None:
    empty = build_model({}, {}, 4)
    assert render_drop_ins(empty, digest="d", tools_version=BOOKWORM).files == {}
    assert render_drop_ins(empty, digest="d", tools_version=BOOKWORM, retained={"36001": "in-use"}).main.defaults == {}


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
    previous = render_drop_ins(build_model({"overrides": {"text": "blacklist {\n}\n"}}, {}, 4), digest="d", tools_version=BOOKWORM)
    faulty = build_model({**LUN, "overrides": {"text": "devices {\n"}}, {}, 4)
    rendered = render_drop_ins(faulty, digest="d", tools_version=BOOKWORM, host_files=[section("defaults", "no")])
    kept = keeping_overrides(rendered, previous.files["95-pathmesh-overrides.conf"])
    assert kept is not rendered and "recheck_wwid" not in kept.main.defaults


def test_it_is_recommended_only_where_it_is_supported_disabled_and_undecided() -> None:
    model, disabled = build_model(LUN, {}, 3), read_conf(section("defaults", "no"))
    assert is_recommended(model, disabled, [])
    assert not is_recommended(model, read_conf("defaults {\n}\n"), [])
    assert not is_recommended(model, disabled, [section("defaults", "no")])
    assert not is_recommended(replace(model, level=4), disabled, [])
    assert not is_recommended(build_model({}, {}, 3), disabled, [])
    assert not is_recommended(build_model({**LUN, "defaults": {"recheck-wwid": "no"}}, {}, 3), disabled, [])


class OldTools(NoHostFacts):
    def oldest_tools(self) -> tuple[ToolsVersion, str]:
        return (0, 8, 5), "n7"


def test_the_dry_run_describes_the_default_only_when_the_level_brings_it() -> None:
    def remarks(document: Document, before: int, after: int, hosts: NoHostFacts = NO_HOST_FACTS) -> str:
        return "".join(
            remark.message for remark in level_change_notices(build_model(document, {}, before), build_model(document, {}, after), hosts)
        )

    assert "whole host" in remarks(LUN, 1, 4) and "older" not in remarks(LUN, 3, 4)
    assert "older than 0.8.6, such as n7" in remarks(LUN, 3, 4, OldTools())
    assert "no longer empty" in remarks({}, 3, 4)
    assert remarks(LUN, 2, 3) == remarks(LUN, 4, 5) == remarks({"defaults": {"recheck-wwid": "no"}}, 3, 4) == ""
