"""Settings that multipathd accepts but that break maps: each is refused or reported with its code, and no map is lost."""

import json
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import Any

import pytest

from scripts.cluster.client import Answer
from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import CONF_DIR, Node, begin, wait_in_sync, wanted
from scripts.hostlab.san import lun
from tests.host.releases import on_both_releases

HELD, UNUSED = lun(1), lun(2)
NAMES = {HELD: "held", UNUSED: "unused"}
LOCAL = f"{CONF_DIR}/99-local.conf"
LONGEST = "a" * 127
CASES: dict[str, Any] = json.loads((Path(__file__).parents[1] / "data" / "captures" / "config_cases.json").read_text())
"""Drop-ins that were recorded with the parser of the real tools."""
CASE_LUNS = {"35000c500a0b00001": HELD, "35000c500a0b00002": UNUSED}

REFUSED_ALIASES = {
    "a" * 128: "bad-value",
    "a\\b": "bad-value",
    "a!b#c": "bad-value",
    'a"b': "bad-value",
    "my vol": "bad-value",
    "größe": "bad-value",
    "control": "bad-value",
    ".": "bad-value",
    "..": "bad-value",
    "a/b": "bad-value",
    "mpatha": "bad-value",
    "sda": "bad-value",
    "dm-0": "bad-value",
    "unused": "duplicate-alias",
    UNUSED: "alias-is-wwid",
}
REFUSED_DEFAULTS = {
    "path-checker=nosuch": "bad-value",
    "polling-interval=abc": "bad-value",
    "polling-interval=0": "bad-value",
    "max-polling-interval=99999999999": "bad-value",
    "prio=nosuch": "bad-value",
    "path-selector=no-such 0": "bad-value",
    "features=1 bogus": "bad-value",
    "uid-attribute=NOSUCH": "refused-option",
    "find-multipaths=yes": "pinned-option",
    "user-friendly-names=yes": "pinned-option",
    "wwids-file=/tmp/w": "refused-option",
    "no-such-option=1": "unknown-option",
}
REFUSED_OF_A_LUN = {
    "features=1 bogus": "bad-value",
    "path-selector=no-such 0": "bad-value",
    "no-path-retry=-1": "bad-value",
    "no-path-retry=99999999999": "bad-value",
    "reservation-key=zz": "bad-value",
    "path-checker=tur": "not-per-lun",
    "prio=weightedpath": "prio-args",
}


def device_section(line: str) -> str:
    return f'devices {{\n\tdevice {{\n\t\tvendor "LAB"\n\t\tproduct ".*"\n\t\t{line}\n\t}}\n}}\n'


def lun_section(wwid: str, line: str) -> str:
    return f'multipaths {{\n\tmultipath {{\n\t\twwid "{wwid}"\n\t\t{line}\n\t}}\n}}\n'


REFUSED_OVERRIDES = {
    "an unknown checker": device_section("path_checker nosuch"),
    "an unknown prio": device_section("prio nosuch"),
    "an unknown selector": device_section('path_selector "no-such 0"'),
    "an unknown feature": device_section('features "1 bogus"'),
    "an unknown uid_attribute": device_section("uid_attribute NOSUCH"),
    "friendly names": device_section("user_friendly_names yes"),
    "a checker for all": "overrides {\n\tpath_checker nosuch\n}\n",
    "every device node hidden": 'blacklist {\n\tdevnode ".*"\n}\n',
    "its vendor hidden": 'blacklist {\n\tdevice {\n\t\tvendor "LAB"\n\t\tproduct ".*"\n\t}\n}\n',
    "a pattern that is none": 'blacklist {\n\twwid "("\n}\n',
    "find_multipaths": "defaults {\n\tfind_multipaths yes\n}\n",
    "an interval that is none": "defaults {\n\tpolling_interval abc\n}\n",
    "another allow-list": "defaults {\n\twwids_file /tmp/w\n}\n",
    "a section of LUNs": lun_section(HELD, 'alias ""'),
    "no closing brace": "overrides {\n\tno_path_retry 5\n",
    "a brace too many": "overrides {\n\tno_path_retry 5\n}\n}\n",
    "no closing quote": 'overrides {\n\tno_path_retry "5\n}\n',
    "a brace on the next line": "overrides\n{\n\tno_path_retry 5\n}\n",
    "a section on one line": "overrides { no_path_retry 5 }\n",
}
HARMLESS_OVERRIDES = {
    "a managed LUN hidden, but for our exception": f'blacklist {{\n\twwid "{HELD}"\n}}\n',
    "all WWIDs hidden, but for our exceptions": 'blacklist {\n\twwid ".*"\n}\n',
}

OVERRIDDEN, BROKEN = "overridden-locally", "local-file-broken"
LOCAL_FILES = {
    "another interval": ("defaults {\n\tpolling_interval 20\n}\n", OVERRIDDEN),
    "friendly names": ("defaults {\n\tuser_friendly_names yes\n}\n", ""),  # the aliases take precedence
    "friendly names of a device": (device_section("user_friendly_names yes"), ""),
    "another alias": (lun_section(HELD, 'alias "other"'), OVERRIDDEN),
    "an alias with blanks": (lun_section(HELD, 'alias "my vol"'), OVERRIDDEN),
    "an alias that is too long": (lun_section(HELD, f'alias "{LONGEST}a"'), OVERRIDDEN),
    "an empty alias": (lun_section(HELD, 'alias ""'), OVERRIDDEN),
    "the other's WWID as alias": (lun_section(HELD, f'alias "{UNUSED}"'), OVERRIDDEN),
    "the other's alias": (lun_section(HELD, 'alias "unused"'), OVERRIDDEN),
    "both aliases swapped": (lun_section(HELD, 'alias "unused"') + lun_section(UNUSED, 'alias "held"'), OVERRIDDEN),
    "an unknown checker": (device_section("path_checker nosuch"), BROKEN),
    "an unknown selector": (lun_section(HELD, 'path_selector "no-such 0"'), BROKEN),
    "an unknown feature": (lun_section(HELD, 'features "1 bogus"'), BROKEN),
    "every multipath device": ("defaults {\n\tfind_multipaths yes\n}\n", OVERRIDDEN),
    "every device node hidden": ('blacklist {\n\tdevnode "^sd"\n}\n', "wwid-blacklisted"),
    "every WWID hidden": ('blacklist {\n\twwid ".*"\n}\n', ""),
    "one WWID hidden": (f'blacklist {{\n\twwid "{HELD}"\n}}\n', ""),
    "an interval that is none": ("defaults {\n\tpolling_interval abc\n}\n", BROKEN),
}
SAMPLE_FILES = ("friendly names", "both aliases swapped", "an unknown selector", "every device node hidden", "every WWID hidden")
"""One local file for each kind of harm and each expected result. A file takes about ten seconds, so the others run nightly."""
OTHER_FILES = tuple(name for name in LOCAL_FILES if name not in SAMPLE_FILES)


def codes_of_an_apply(node):
    reported = node.ask("POST", "/v1/apply").json["apply"]
    return {reply["code"] for reply in (*reported["errors"], *reported["notes"])}


class Host:
    """A node in sync with two managed LUNs, one held open and one unused."""

    def __init__(self, node: Node) -> None:
        self.node = node
        node.san.up(2)
        begin([node], *(("lun", "add", wwid, "--alias", alias) for wwid, alias in NAMES.items()))
        node.guest.start(["sh", "-c", f"exec 3<{node.disk(HELD, NAMES[HELD])}; exec sleep 100000"], "/var/log/held.log")
        wait_for("it is held open", lambda: node.guest.run("dmsetup info -c --noheadings -o open held").out.strip() == "1")

    def unchanged(self) -> str:
        """Describe how the maps differ from their initial state, or return an empty string."""
        maps = self.node.maps()
        if maps != NAMES:
            return f"the maps are {maps}"
        text = self.node.guest.run("multipath -ll").out
        return "" if text.count("active ready running") == 4 else f"paths are missing: {text}"

    def outcome(self) -> Any:
        """Wait for the apply of the current configuration and return its result."""
        digests = wanted(self.node)

        def settled() -> Any:
            apply = self.node.apply()
            return apply if apply["desired"] in digests and apply["state"] != "pending" else None

        return wait_for("it is applied, or not", settled, 60, 0.2)

    def set(self, section: str, option: str, value: str) -> Answer:
        """Set one option through the API."""
        path = f"/v1/config/{section}"
        digest = self.node.ask("GET", "/v1/config", accept="text/plain").digest
        return self.node.ask("PATCH", path, {"set": {option: value}}, if_match=digest)

    def override(self, text: str) -> Answer:
        """Replace the free-form overrides."""
        return self.node.ask("PUT", "/v1/overrides", text, if_match=self.node.ask("GET", "/v1/overrides").digest)


@pytest.fixture
def host(guests: Callable[..., AbstractContextManager[list[Node]]]) -> Callable[[], AbstractContextManager[Host]]:
    @contextmanager
    def boot() -> Iterator[Host]:
        with guests("n1") as (node,):
            yield Host(node)

    return boot


def codes(answer: Answer) -> set[str]:
    """Return the problem codes of a refused edit."""
    return {problem["code"] for problem in answer.json.get("problems", ())} | {answer.json["code"]}


def check_edits_that_would_break_maps(there: Host) -> None:
    node, wrong = there.node, []
    before = node.get("/v1/status")["config"]
    edits = [(f"wwids/{HELD}", "alias", alias, code) for alias, code in REFUSED_ALIASES.items()]
    edits += [("defaults", *option.split("=", 1), code) for option, code in REFUSED_DEFAULTS.items()]  # type: ignore[misc]
    edits += [(f"wwids/{HELD}", *option.split("=", 1), code) for option, code in REFUSED_OF_A_LUN.items()]  # type: ignore[misc]
    for section, option, value, code in edits:
        answer = there.set(section, option, value)
        if answer.status != 422 or code not in codes(answer):
            wrong.append(f"{section} {option}={value!r}: {answer.status} {answer.body.decode()[:300]}, not {code}")
    assert not wrong, "\n".join(wrong)
    for alias in ("", "a\\b"):
        done = node.run("lun", "set", HELD, f"alias={alias}", check=False)
        assert done.code in (1, 2) and done.err.startswith("pathmesh: "), done
    assert node.get("/v1/status")["config"] == before
    assert there.unchanged() == ""

    node.run("lun", "set", HELD, f"alias={LONGEST}")
    wait_in_sync([node])
    assert node.maps()[HELD] == LONGEST, "the longest alias is a name like any other, also of a map in use"
    swap = [{"key": f"wwid/{HELD}", "set": {"alias": "unused"}}, {"key": f"wwid/{UNUSED}", "set": {"alias": LONGEST}}]
    body = {"changes": swap, "reason": "swap"}
    answer = node.ask("POST", "/v1/config/edits", body, if_match=node.ask("GET", "/v1/config", accept="text/plain").digest)
    assert answer.status == 200, answer
    wait_in_sync([node])
    assert node.maps() == {HELD: "unused", UNUSED: LONGEST}, "names are swapped on the live maps"


@on_both_releases(nightly="bookworm")
def test_overrides_that_would_break_maps(host: Callable[[], AbstractContextManager[Host]]) -> None:
    """All listed overrides are refused. Each recorded one is either refused or applied without harm."""
    recorded = {}
    for name, case in CASES.items():
        text = "".join(text.encode("latin-1").decode() for file, text in case["files"].items() if file.startswith("conf.d/"))
        for was, now in CASE_LUNS.items():
            text = text.replace(was, now)
        recorded[name] = text
    with host() as there:
        node, wrong, let_in = there.node, [], []
        before = node.get("/v1/status")["config"]
        for what, text in REFUSED_OVERRIDES.items():
            answer = there.override(text)
            if answer.status != 422:
                wrong.append(f"{what}: {answer}")
        assert not wrong and node.get("/v1/status")["config"] == before, "\n".join(wrong)
        assert there.unchanged() == ""
        done = node.run("overrides", "set", "-", stdin=REFUSED_OVERRIDES["no closing brace"], check=False)
        assert done.code == 1 and done.err.startswith("pathmesh: "), done

        for what, text in {**HARMLESS_OVERRIDES, **recorded}.items():
            answer = there.override(text)
            if answer.status in (400, 422) and what not in HARMLESS_OVERRIDES:  # 400: it is no text at all
                continue
            assert answer.status == 200, f"{what}: {answer}"
            let_in.append(what)
            if errors := there.outcome()["errors"]:
                wrong.append(f"{what}: {json.dumps(errors)[:600]}")
            if fault := there.unchanged():
                wrong.append(f"{what}: {fault}")
        assert 9 <= len(let_in) - len(HARMLESS_OVERRIDES) < len(recorded) - 20, let_in
        assert not wrong, "\n".join(wrong)
        node.run("overrides", "clear")
        wait_in_sync([node])
        assert there.unchanged() == ""


def check_foreign_drop_ins(there: Host, names: tuple[str, ...]) -> None:
    """Local files cannot be refused. They are reported, a map in use survives them, and the host recovers when they are removed."""
    node, wrong = there.node, []
    for what in names:
        text, code = LOCAL_FILES[what]
        node.guest.write(LOCAL, text)
        node.reconfigure()
        if code:
            # In the first half minute, the disks count as still arriving, and a missing map is no error.
            wait_for(f"{what} is reported as {code}", lambda code=code: code in codes_of_an_apply(node), 45, 1)
        elif (found := codes_of_an_apply(node)) or there.unchanged():
            wrong.append(f"{what}: {there.unchanged()} {found}")
        if f"mpath-{HELD}" not in node.guest.run("dmsetup info -c --noheadings -o uuid").out.split():
            wrong.append(f"{what}: the map in use is gone")
        node.guest.run(f"rm {LOCAL}")
        node.reconfigure()
        node.ask("POST", "/v1/apply")
        try:
            wait_in_sync([node])
            wait_for("everything is as before", lambda: there.unchanged() == "", 45, 0.2)
        except AssertionError as fault:
            wrong.append(f"{what}, gone again: {there.unchanged()} {fault}")
    assert not wrong, "\n".join(wrong)


@on_both_releases(nightly="trixie")
def test_foreign_drop_ins_and_edits_that_would_break_maps(host: Callable[[], AbstractContextManager[Host]]) -> None:
    with host() as there:
        check_foreign_drop_ins(there, SAMPLE_FILES)
        check_edits_that_would_break_maps(there)


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_the_other_foreign_drop_ins(host: Callable[[], AbstractContextManager[Host]]) -> None:
    with host() as there:
        check_foreign_drop_ins(there, OTHER_FILES)
