"""The import warns of exactly the lines that multipathd does not apply when it reads the file itself."""

import pytest

from apply.config.host_facts import NO_HOST_FACTS, NodeTools, NoHostFacts
from apply.config.importing.multipath_conf import plan_import, read_multipath_conf
from apply.options.lookup import conf_value, spelling_for_version
from apply.options.normalize import OLD_NAMES
from apply.options.tables import OPTIONS_BY_KEYWORD
from apply.syntax.lexer import quote
from scripts.hostlab.checks import dropin
from store.codes.entry import Severity
from tests.agent.features.audit.conf_sections import WWID, section


class Tools(NoHostFacts):
    def __init__(self, version):
        self._version = version

    def node_tools(self):
        return [NodeTools("n1", self._version, frozenset())]


def defaults(*lines):
    return section("defaults", *lines)


def device(*lines):
    return section("devices", section("device", "vendor V", "product P", *lines))


def lun(*lines, wwid=WWID):
    return section("multipaths", section("multipath", f"wwid {wwid}", *lines))


def warned_lines(text, hosts=NO_HOST_FACTS, document=None):
    notes = [note for note in plan_import(read_multipath_conf(text), document or {}, hosts)[1] if note.code == "import-activates"]
    assert all(note.severity is Severity.WARNING for note in notes)
    return [text.splitlines()[note.line - 1].strip() for note in notes]


UNKNOWN = section("extra", "x 1")
ACTIVATED = [
    (section("devnode_blacklist", "devnode sdb", "devnode sdc"), "devnode_blacklist {"),
    (section("device", "vendor V", "product P", "prio alua"), "device {"),
    (section("multipath", f"wwid {WWID}", "alias data"), "multipath {"),
    (defaults('default_selector "round-robin 0"'), 'default_selector "round-robin 0"'),
    (defaults("Polling-Interval 7"), "Polling-Interval 7"),
    (defaults("no_path_retry 5", "no_path_retry Queue"), "no_path_retry Queue"),
    (defaults("path_selector round-robin"), "path_selector round-robin"),
    (device("prio ALUA"), "prio ALUA"),
    (section("overrides", "skip_kpartx true"), "skip_kpartx true"),
    (lun("alias data", wwid=f"0x{WWID[1:]}"), f"wwid 0x{WWID[1:]}"),
    (lun("alias 'data'"), "alias 'data'"),
    (defaults(UNKNOWN, "polling_interval 7", "no_path_retry 3"), "polling_interval 7"),
    (device(UNKNOWN, "no_path_retry 3"), "no_path_retry 3"),
]
UNCHANGED = [
    defaults("checker directio", "polling_interval 07", "flush_on_last_del yes", 'path_selector "round-robin 0"'),
    defaults("no_path_retry Queue", "no_path_retry 5"),
    defaults("no_path_retry 5", UNKNOWN),
    defaults("no_path_retry 5") + defaults("failback 3"),
    defaults("Bindings_File /x", "no_path_retry sometimes"),
    section("devnode_blacklist", "colour red"),
    section("blacklist", "devnode sdb", section("device", "vendor V", "product P")),
    device("revision 1", "prio alua"),
    lun("alias data", "no_path_retry 3"),
    "defaults\n{\npolling_interval 7\n",
]


@pytest.mark.parametrize(("text", "line"), [*ACTIVATED, (device('revision "("', "prio alua"), 'revision "("')])
def test_a_line_that_takes_effect_only_through_the_import_gets_a_warning(text, line):
    assert warned_lines(text) == [line]


@pytest.mark.parametrize("text", UNCHANGED)
def test_lines_that_work_or_are_skipped_get_no_warning(text):
    assert warned_lines(text) == []


def test_a_rule_that_conflicts_with_the_configuration_is_not_activated():
    assert warned_lines(section("devnode_blacklist", 'devnode ".*"'), document={f"wwid/{WWID}": {}}) == []


def test_a_newer_value_is_activated_only_where_pathmesh_translates_it():
    text = defaults("flush_on_last_del always", "auto_resize grow_only")
    assert warned_lines(text, Tools((0, 9, 4))) == ["flush_on_last_del always"]
    assert warned_lines(text, Tools((0, 11, 1))) == []


def test_many_other_notes_do_not_displace_the_warning():
    text = defaults(*["rr_min_io 1"] * 500) + section("devnode_blacklist", "devnode sdb")
    assert warned_lines(text) == ["devnode_blacklist {"]


def as_imported(text, version):
    """Return the imported settings as a multipath.conf, each in the section that it came from."""
    changes, _ = plan_import(read_multipath_conf(text), {}, NO_HOST_FACTS)
    result = changes.pop("overrides", {"text": ""})["text"]
    for key, options in changes.items():
        lines = []
        for name, value in options.items():
            keyword = name.replace("-", "_")
            option = OPTIONS_BY_KEYWORD.get(keyword)
            written = spelling_for_version(option, conf_value(option, value), version) if option else value
            lines += [] if written is None else [f"{keyword} {quote(written)}"]
        result += defaults(*lines) if key == "defaults" else lun(*lines, wwid=key.removeprefix("wwid/"))
    return result


def spellings():
    """Yield files with the words of each option in the ways in which admins write them."""
    for keyword, option in OPTIONS_BY_KEYWORD.items():
        words = [*getattr(option.type, "words", ())[:1], *getattr(option.type, "aliases", ())]
        words += ["yes", "on"] if option.type.text == "yes or no" else []
        for word in words:
            yield defaults(f"{keyword} {word}")
        for word in words[:1]:
            yield device(f"{keyword} {word.upper()}")
            yield defaults(f"{keyword.title()} {word}")
    values = {"path-checker": "directio", "path-grouping-policy": "multibus", "no-path-retry": "3"}
    for old, name in OLD_NAMES.items():
        if name in values:
            yield defaults(f"{old.replace('-', '_')} {values[name]}")


@pytest.mark.slow
@pytest.mark.usefixtures("real_parser")
def test_the_real_parser_reads_the_import_differently_only_after_a_warning():
    version = dropin.version()
    texts = [*(text for text, _ in ACTIVATED), *UNCHANGED, *spellings()]
    files = sorted({*texts, *(as_imported(text, version) for text in texts), ""})
    parsed = dict(zip(files, dropin.check_each([{"multipath.conf": text.encode()} for text in files]), strict=True))
    wrong = []
    for text in texts:
        before = parsed[text]
        after = parsed[as_imported(text, version)]
        imports_nothing = after.effective == parsed[""].effective
        differs = before.effective != after.effective
        is_warned = bool(warned_lines(text, Tools(version)))
        is_missed = differs and not imports_nothing and not is_warned
        is_false_alarm = is_warned and not differs and not before.warnings
        if is_missed or is_false_alarm:
            wrong.append((text, is_warned, before.warnings))
    assert wrong == []
