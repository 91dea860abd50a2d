"""Generated overrides, checked by both Pathmesh and the real parser.

A text that Pathmesh accepts must take effect as written, and Pathmesh must report every problem that the parser warns about.

Each text is derived from a seed. It uses the existing keywords and sections, values at and beyond their bounds, and every line
format that is allowed. Some texts are then corrupted in one place.
"""

import random
import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import NamedTuple

import pytest

from apply.files.render import OVERRIDES_DROP_IN
from apply.multipathd.config_reply import read_config_reply
from apply.options.values import Choice, Features, Integer, ReservationKey
from apply.syntax.effective_value import same_value
from apply.syntax.keywords import (
    FILE_GRAMMAR,
    AnyText,
    Expression,
    LossTimeout,
    Number,
    Octal,
    SectionGrammar,
    TypedValue,
    ValueEffect,
    ValueReader,
    Words,
    first_release,
)
from apply.syntax.lexer import quote
from apply.syntax.overrides import check_overrides_text
from apply.syntax.reader import Statement, read_conf
from scripts.hostlab.checks import dropin
from scripts.hostlab.checks.rendered_files import UNSUPPORTED_VALUES, unexpected_warnings
from store.codes.entry import Severity
from tests.apply.simulated.real_parser import simulator_differences

pytestmark = pytest.mark.usefixtures("real_parser")

SEEDS = range(600)
DEVICE = FILE_GRAMMAR.sections["devices"].sections["device"]
PROTOCOL_TYPE = FILE_GRAMMAR.sections["overrides"].sections["protocol"].keywords["type"].reader
FILTERS = ("blacklist", "blacklist_exceptions")
NUMBERS = ("007", "+5", " 5", "5 ", "5x", "-1", "", "99999999999999999999", "0x10", "5.5", "yes")
EXPRESSIONS = (
    *(".*", "^sd[a-z]$", "(", ")", "[", "a{2}", "a{2", "*", "", "!sda", "\\!x", "a|b", "x**", "[[:alpha:]]", "[[:foo:]]", "a\\"),
    *("a{3,2}", "+", "?", "^*", "[z-a]", "a||b", "{", "}", "\\<a", "[]a]", "[a", "a{1,255}", "(((a)))", "a)", "x" * 300, "a{,3}", "a{1,b}"),
    *("\\(", "()", "[[.a.]]", "[[=a=]]", "[[.foo.]]", "\\1", "(a)\\1", 'say"so'),
)
SELECTORS = ("service-time 0", "round-robin 0", "service-time", "round-robin 1 5", "junk 0", "service-time  0", " queue-length 0", "")
FEATURES = ("0", "1 retain_attached_hw_handler", "2 pg_init_retries 50", "2  queue_mode   bio", "1 junk", "5 a", "x", "00", "")
KEYS = ("file", "0x1", "123abc", "0xffffffffffffffff", "0x1:aptpl", "junk", "0x12345678901234567", "0", "FILE", ":aptpl")
TEXTS = ("a", "a b", "x" * 200, 'q"q', "a/b", "", "#x", "{", "}", "p", "-part")


# -- Generated texts --------------------------------------------------------------------------------------------------


def values(reader: ValueReader) -> tuple[str, ...]:
    """Return the values to try for a keyword."""
    match reader:
        case Words(words=words):
            return (*words, "junk")
        case Number(low=low, high=high, words=words):
            return (*words, *(str(low), str(high), str(low - 1), str(high + 1), "42"), *NUMBERS)
        case LossTimeout():
            return ("infinity", "0", "1", "30", str(2**32 - 1), str(2**32), "-5", "inf", *NUMBERS)
        case Octal():
            return ("0644", "777", "1777", "8", "-1", "600x", "")
        case Expression():
            return EXPRESSIONS
        case TypedValue(type=Integer() as kind):
            return (*kind.words, str(kind.low), str(kind.high), str(kind.low - 1), str(kind.high + 1), *NUMBERS)
        case TypedValue(type=Choice() as kind):
            return (*kind.words, "junk", "")
        case TypedValue(type=Features()):
            return FEATURES
        case TypedValue(type=ReservationKey()):
            return KEYS
        case _:
            return (*TEXTS, *(SELECTORS if not isinstance(reader, AnyText) else ()))


class TextGenerator:
    """A generator of one overrides text from a seed."""

    def __init__(self, seed: int) -> None:
        self._random = random.Random(seed)
        self._strange = self._random.choice((0.0, 0.0, 0.5, 1.0))

    def text(self) -> str:
        names = [name for name in FILE_GRAMMAR.sections if name != "multipaths"]
        lines = []
        for _ in range(self._random.randint(1, 4)):
            name = self._random.choice(names)
            lines += self._section(name, FILE_GRAMMAR.sections[name], 1)
        if self._random.random() < 0.15:
            self._break(lines)
        return "\n".join(lines) + self._random.choice(("\n", "\n", ""))

    def _section(self, name: str, grammar: SectionGrammar, depth: int) -> list[str]:
        head, end = self._random.choice((" {", "{", "\t{ ", " { # c")), self._random.choice(("}", "}", "} ", "}# x", "  }"))
        return ["\t" * (depth - 1) + name + head, *self._body(grammar, depth), "\t" * (depth - 1) + end]

    def _body(self, grammar: SectionGrammar, depth: int) -> Iterator[str]:
        roll = self._random
        names = list(grammar.keywords)
        for _ in range(roll.randint(0, 5)):
            which = roll.random()
            if grammar.sections and which < 0.5:
                name = roll.choice(list(grammar.sections))
                yield from self._section(name, grammar.sections[name], depth + 1)
            elif names and which < 0.94:
                name = roll.choice(names)
                yield self._line(depth, name, roll.choice(values(grammar.keywords[name].reader)))
            elif roll.random() < self._strange:
                name = roll.choice(("junk", "no_path_retry", "wwid", "alias", "vendor", "type", "PRIO", "prio-args", "devnode"))
                yield self._line(depth, name, roll.choice(("5", "yes", "x", "a b", "")))
            else:
                yield roll.choice(("", "   ", "# comment", "! x", "\t# x }"))
        # A section of `devices` needs both keywords. For a blacklist entry, one is enough.
        for name, value in (("vendor", f"V{roll.randint(0, 3)}"), ("product", "P")):
            if name in names and (grammar is DEVICE or roll.random() < 0.7):
                yield self._line(depth, name, value)
        if "type" in names and roll.random() < 0.7:
            yield self._line(depth, "type", roll.choice(("scsi:fcp", "nvme:tcp")))

    def _line(self, depth: int, keyword: str, value: str) -> str:
        roll = self._random
        bare = re.fullmatch(r'[^ \t#!{}"\x80-\U0010ffff]+', value) is not None and roll.random() < 0.5
        comment = roll.choice(("", "", "", " ", " # c", "\t! c", ' #"', "!x"))
        return "\t" * depth + keyword + roll.choice((" ", "\t", "  ")) + (value if bare else quote(value)) + comment

    def _break(self, lines: list[str]) -> None:
        roll = self._random
        at = roll.randrange(len(lines))
        match roll.randrange(5):
            case 0:
                del lines[at]
            case 1:
                lines.insert(at, lines[at])
            case 2:
                other = roll.randrange(len(lines))
                lines[at], lines[other] = lines[other], lines[at]
            case 3:
                place = roll.randrange(len(lines[at]) + 1)
                lines[at] = lines[at][:place] + roll.choice(('"', "{", "}", "ä", "#", "'", "\\", "  ", " x")) + lines[at][place:]
            case _:
                lines[at] = lines[at].replace('"', "", 1)


# -- Parser results ---------------------------------------------------------------------------------------------------


class Case(NamedTuple):
    """A text and the parser's result for it."""

    seed: int
    text: str
    verdict: dropin.ParserResult


def files_of(text: str) -> dict[str, bytes]:
    return {f"conf.d/{OVERRIDES_DROP_IN}": (text if text.endswith("\n") else text + "\n").encode()}


@lru_cache(maxsize=1)
def parsed_cases() -> list[Case]:
    """Return all cases. One run of the parser checks each text separately."""
    texts = [TextGenerator(seed).text() for seed in SEEDS]
    verdicts = dropin.check_each([files_of(text) for text in texts])
    return [Case(*each) for each in zip(SEEDS, texts, verdicts, strict=True)]


def is_refused(text: str) -> bool:
    return any(problem.severity is Severity.ERROR for problem in check_overrides_text(text))


def found(effective: Statement, where: tuple[str, ...], keyword: str) -> str | None:
    """Return the effective value of a keyword in `defaults`, `overrides`, a protocol or a device."""
    match where:
        case ("protocol", kind):
            blocks = [block for section in effective.sections("overrides") for block in section.sections("protocol")]
            chosen = [block for block in blocks if block.values().get("type") == kind]
        case ("device", *names):
            blocks = [block for section in effective.sections("devices") for block in section.sections("device")]
            chosen = [block for block in blocks if [block.values().get(name, "") for name in ("vendor", "product", "revision")] == names]
        case _:
            chosen = list(effective.sections(where[0]))
    return next((block.values()[keyword] for block in reversed(chosen) if keyword in block.values()), None)


Place = tuple[str, ...]


def written_settings(text: str) -> Iterator[tuple[Place, SectionGrammar, Statement]]:
    """Yield every setting of a text with its location and the grammar of that location."""
    for section in read_conf(text).children:
        grammar = FILE_GRAMMAR.sections[section.keyword]
        if section.keyword in ("defaults", "overrides"):
            yield from (((section.keyword,), grammar, each) for each in section.children)
        for block in section.children:
            named = block.values("vendor", "product", "revision", "type")
            if block.keyword == "protocol" and "type" in named and PROTOCOL_TYPE.read(named["type"]).effect is ValueEffect.ACCEPTED:
                yield from ((("protocol", named["type"]), grammar.sections["protocol"], each) for each in block.children)
            if block.keyword == "device" and section.keyword == "devices" and {"vendor", "product"} <= named.keys():
                place = ("device", named["vendor"], named["product"], named.get("revision", ""))
                yield from ((place, DEVICE, each) for each in block.children)


def settings(text: str) -> Mapping[tuple[Place, str], str]:
    """Return the settings that should be in effect: the last value of each keyword, unless the check reported it."""
    reported_lines = {
        problem.line for problem in check_overrides_text(text) if problem.code not in ("overrides-duplicate", "overrides-queueing")
    }
    result: dict[tuple[Place, str], str] = {}
    for place, grammar, each in written_settings(text):
        known = grammar.keywords.get(each.keyword)
        if known is None or each.value is None:
            continue
        keyword = "path_checker" if each.keyword == "checker" else each.keyword
        later = first_release(each.keyword, each.value, known) > dropin.version()
        if not later and known.reader.read(each.value).effect is not ValueEffect.IGNORED:  # the former value holds no more
            result.pop((place, keyword), None)
            if each.line not in reported_lines and not known.obsolete and each.value not in ("", "undef", *UNSUPPORTED_VALUES):
                result[place, keyword] = each.value
    return result


def same(keyword: str, wanted: str, got: str | None) -> bool:
    return same_value(keyword, wanted.strip().removeprefix("+"), got)


def filter_values(root: Statement) -> set[tuple[str, str, str]]:
    """Return the section, keyword and value of each filter rule, and of the vendor and the product of each device rule."""
    values = set()
    for section in root.sections(*FILTERS):
        keywords = FILE_GRAMMAR.sections[section.keyword].keywords
        values |= {(section.keyword, each.keyword, each.value) for each in section.children if each.keyword in keywords}
        for device in section.sections("device"):
            values |= {(section.keyword, *setting) for setting in device.values("vendor", "product").items()}
    return values


def unlisted(text: str, effective: Statement) -> list[tuple[str, str, str]]:
    """Return the filter rules that are not in effect."""
    return sorted(filter_values(read_conf(text)) - filter_values(effective))


# -- the tests --------------------------------------------------------------------------------------------------------


def test_an_accepted_text_has_no_unreported_problem() -> None:
    passed = [case for case in parsed_cases() if not is_refused(case.text)]
    assert len(passed) > len(SEEDS) / 6 and sum(not check_overrides_text(case.text) for case in passed) > 20, (
        "the texts are too bad to prove anything"
    )
    for case in passed:
        files = {OVERRIDES_DROP_IN: case.text.encode()}
        assert unexpected_warnings(files, case.verdict, dropin.version()) == [], f"seed {case.seed}:\n{case.text}"


def test_an_accepted_text_takes_effect_as_written() -> None:
    compared = set()
    unbalanced = 0
    for case in parsed_cases():
        if is_refused(case.text):
            continue
        effective = read_config_reply(case.verdict.effective)
        for (place, keyword), value in settings(case.text).items():
            if keyword in dropin.misprinted_keywords():
                continue
            got = found(effective, place, keyword)
            assert same(keyword, value, got), f"seed {case.seed}: {place} {keyword} {value!r} is {got!r}:\n{case.text}"
            compared.add((place[0], keyword))
        assert unlisted(case.text, effective) == [], f"seed {case.seed}:\n{case.text}"
        unbalanced += case.verdict.effective.count("{\n") != case.verdict.effective.count("}\n")
    assert unbalanced > 5, "too few blacklist entries lack a vendor or a product"
    assert len(compared) > 60, "too few settings were compared to prove anything"


def test_each_release_gives_a_readable_reply_for_an_accepted_text_and_the_simulator_the_same(debian: str) -> None:
    accepted = [case for case in parsed_cases() if not is_refused(case.text)]
    verdicts = dropin.check_each([files_of(case.text) for case in accepted], of=debian)
    for case, verdict in zip(accepted, verdicts, strict=True):
        assert unlisted(case.text, read_config_reply(verdict.effective)) == [], f"seed {case.seed}:\n{case.text}"
        assert simulator_differences(files_of(case.text), verdict.effective, debian) == [], f"seed {case.seed}:\n{case.text}"


def test_parser_warnings_about_a_refused_text_were_reported_too() -> None:
    """Texts with syntax errors are exempt, because the two parsers count sections differently after such an error."""
    lines = re.compile(r" line ([0-9]+)[,:]")
    crashed = 0
    for case in parsed_cases():
        problems = check_overrides_text(case.text)
        codes = {problem.code for problem in problems if problem.severity is Severity.ERROR}
        if not codes or codes & {"overrides-syntax", "overrides-encoding"}:
            continue
        placed = dropin.ParserResult(tuple(line for line in case.verdict.warnings if lines.search(line)), "")
        assert unexpected_warnings({OVERRIDES_DROP_IN: case.text.encode()}, placed, dropin.version()) == [], (
            f"seed {case.seed}:\n{case.text}"
        )
        crashed += any("exit status" in line for line in case.verdict.warnings)
    assert crashed, "none of them would have stopped multipathd"


def test_nothing_that_passes_makes_the_parser_fail() -> None:
    ends = [case for case in parsed_cases() if any("exit status" in line for line in case.verdict.warnings)]
    assert ends and all(is_refused(case.text) for case in ends)
