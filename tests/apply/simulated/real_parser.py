"""The comparison of the simulator's `show config` with the real parser's output, and the only differences that it allows."""

import difflib
import re
import tempfile
from collections.abc import Callable, Mapping
from functools import cache
from pathlib import Path
from typing import NamedTuple

from scripts.hostlab.checks import dropin
from tests.apply.simulated.harness import Host

_DEVICES = re.compile(r"(?<=\ndevices \{\n).*?(?=^\}\n)", re.DOTALL | re.MULTILINE)
_ENTRY = re.compile(r"\tdevice \{\n.*?\n\t\}\n", re.DOTALL)
_MODEL = re.compile(r'\t\tvendor "(.*)"\n\t\tproduct "(.*)"\n')


class Difference(NamedTuple):
    reason: str
    remove: Callable[[str, str], str]
    """Returns a reply without the difference, given the reply and the Debian release."""


def _without_other_arrays(reply: str, debian: str) -> str:
    lacking = other_arrays(debian)
    return _DEVICES.sub(lambda section: "".join(entry for entry in _ENTRY.findall(section[0]) if entry not in lacking), reply)


def _without_forced_values(reply: str, debian: str) -> str:
    for keyword in dropin.misprinted_keywords(debian):
        reply = re.sub(rf"\n\t{keyword} .*", "", reply)
    return reply


def _without_fpin(reply: str, debian: str) -> str:
    return re.sub(r"\n\tmarginal_pathgroups .*", "", reply)


DIFFERENCES = (
    Difference("The simulator has built-in entries only for the demo's arrays, because no other test needs one.", _without_other_arrays),
    Difference("`multipath -t` of 0.9.4 overwrites two values before it prints them. The daemon does not.", _without_forced_values),
)
WITH_FPIN = Difference("The simulator accepts `marginal_pathgroups fpin`, as builds with FPIN support do.", _without_fpin)


def device_entries(reply: str) -> list[str]:
    """Return the text of each entry of a reply's `devices` section."""
    return _ENTRY.findall(_DEVICES.search(reply)[0])


def model_of(entry: str) -> tuple[str, str]:
    """Return the expressions for the vendor and the product of an entry."""
    return _MODEL.search(entry).groups()


@cache
def built_in_reply(debian: str) -> str:
    """Return the real parser's output on a host without files."""
    return dropin.check_each([{}], of=debian)[0].effective


@cache
def other_arrays(debian: str) -> Mapping[str, tuple[str, str]]:
    """Return the real built-in entries for the models that the simulator lacks, each with its model."""
    simulated = set(map(model_of, device_entries(_ask_simulator({}, debian))))
    return {entry: model_of(entry) for entry in device_entries(built_in_reply(debian)) if model_of(entry) not in simulated}


def _ask_simulator(files: Mapping[str, bytes], debian: str, built_in: str = "") -> str:
    with tempfile.TemporaryDirectory() as directory:
        host = Host(Path(directory))
        host.release = ".".join(map(str, dropin.version(debian)))
        host.write_luns()
        host.conf(built_in, "multipath.conf")
        for name, content in files.items():
            path = host.etc.with_suffix(".conf") if name == "multipath.conf" else host.etc / name
            path.write_bytes(content)
        return host.start().ask("show config")


def simulator_differences(files: Mapping[str, bytes], real: str, debian: str) -> list[str]:
    """Return the lines in which the simulator's reply differs from the real one, which has the sign `-`."""
    # A section of a file may be merged with a built-in entry that the simulator lacks, so it gets those entries.
    written = b"".join(files.values()).decode(errors="replace")
    merged = [entry for entry, (vendor, product) in other_arrays(debian).items() if vendor in written and product in written]
    simulated = _ask_simulator(files, debian, "devices {\n" + "".join(merged) + "}\n")
    for difference in (*DIFFERENCES, WITH_FPIN) if "fpin" in written else DIFFERENCES:
        real = difference.remove(real, debian)
        simulated = difference.remove(simulated, debian)
    if real == simulated:
        return []
    lines = difflib.unified_diff(real.split("\n"), simulated.split("\n"), n=0, lineterm="")
    return [line for line in lines if not line.startswith(("@@", "---", "+++"))]
