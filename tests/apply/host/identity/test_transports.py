"""The table of transports, and the rule that other code reads its traits instead of comparing names."""

import ast
import re
from pathlib import Path

import pytest

from apply.host.identity.transports import TRANSPORTS, Medium, is_in_session, is_nvme, medium_of, transport_of

ROOT = Path(__file__).parents[4]
NAMES = frozenset(transport.prefix for transport in TRANSPORTS)
_NAME = "|".join(sorted(NAMES))
_PREFIX = re.compile(rf"^\^?(?:{_NAME}):(?! )|\b(?:{_NAME})\|(?:{_NAME})\b")
_NAMES_A_TRANSPORT = re.compile(r"transport|medi(?:um|a)|prefix|partition\(|split\(|\b(?:\w+_)?(?:port|path|identity)(?:\.id)?$")

OWNERS = ("apply/host/", "agent/cluster/san/ports.py")
EXCEPTIONS = {
    "apply/simulated/": "it shares no code with the code under test",
    "agent/demo/": "it wires simulated hosts",
    "agent/cluster/san/arrays/families.py": "the vendors' patterns of port names",
    "agent/cluster/san/arrays/controllers.py": "the vendors' patterns of port names",
    "agent/features/alerts/message.py": "a sample path in the test alert",
    "agent/features/audit/facts/mounts.py": "udev's names in /dev/disk/by-path",
    "agent/features/audit/facts/path_timeouts.py": "the kernel's name of an NVMe transport",
    "apply/syntax/keywords.py": "the protocols of multipath.conf",
}


@pytest.mark.parametrize(
    ("text", "medium", "in_session", "nvme"),
    [
        ("fc:0x21000024ff000001>0x524a937000000001", Medium.FC, False, False),
        ("fc:524a937000000001", Medium.FC, False, False),
        ("iscsi:192.0.2.1>192.0.2.9:3260,1,iqn.2000-01.example:a", Medium.IP, True, False),
        ("sas:0000:00:03.0", Medium.SAS, False, False),
        ("nvme:tcp:192.0.2.1>192.0.2.9:4420", Medium.IP, False, True),
        ("nvme:fc:nn-0x1:pn-0x2>nn-0x3:pn-0x4:none", Medium.FC, False, True),
        ("nvme:fc::1", Medium.IP, False, True),
    ],
)
def test_paths_and_ports_have_the_traits_of_their_transport(text: str, medium: Medium, in_session: bool, nvme: bool) -> None:
    assert (medium_of(text), is_in_session(text), is_nvme(text)) == (medium, in_session, nvme)


@pytest.mark.parametrize("text", ["", "fc", "phantom", "other:pci0000:00/host/target:0:0", "srp:fe80::1>fe80::2", "fcoe:1"])
def test_any_other_text_has_no_transport(text: str) -> None:
    assert (transport_of(text), medium_of(text), is_in_session(text), is_nvme(text)) == (None, None, False, False)


def string_tests(source: str) -> list[int]:
    """Return the lines that spell a transport's prefix, or compare something with a transport's name."""
    return sorted({node.lineno for node in ast.walk(ast.parse(source)) if _is_string_test(node)})


def _is_string_test(node: ast.AST) -> bool:
    match node:
        case ast.Constant(str(text)):
            return _PREFIX.search(text) is not None
        case ast.Compare(left, _, others) | ast.Call(ast.Attribute(left, "startswith"), others):
            return _compares_name([left, *others])
        case ast.Match(subject, cases):
            return _compares_name([subject, *(case.pattern for case in cases)])
    return False


def _compares_name(operands: list[ast.AST]) -> bool:
    nodes = [node for operand in operands for node in ast.walk(operand)]
    if any(isinstance(node, ast.Attribute) and node.attr.lower() in NAMES and ast.unparse(node.value) == "PathKind" for node in nodes):
        return True
    # The same words also name types of storage, and NVMe's block devices.
    has_name = any(isinstance(node, ast.Constant) and node.value in NAMES for node in nodes)
    return has_name and any(_NAMES_A_TRANSPORT.search(ast.unparse(operand)) for operand in operands)


@pytest.mark.parametrize(
    "source",
    [
        'path.id.startswith("iscsi:")',
        'array_port.startswith(("sas", "fc"))',
        '"nvme:" in (a[:5], b[:5])',
        'f"iscsi:{portal}"',
        're.compile("labelled (?:fc|iscsi):")',
        'name.partition(":")[0] == "fc"',
        'transport_of(name).prefix in ("iscsi", "nvme")',
        "identity.kind is PathKind.SAS",
        'match transport:\n case "fc": pass',
    ],
)
def test_the_scan_finds_a_string_test(source: str) -> None:
    assert string_tests(source) == [1]


@pytest.mark.parametrize("source", ['storage.type == "iscsi"', 'path.dev.startswith("nvme")', "PathIdentity(PathKind.FC)"])
def test_the_scan_accepts_other_uses_of_the_words(source: str) -> None:
    assert string_tests(source) == []


@pytest.mark.slow
def test_no_rule_compares_a_path_or_a_port_with_the_name_of_a_transport() -> None:
    places = []
    for file in sorted(file for package in ("agent", "apply", "gossip", "store") for file in (ROOT / package).rglob("*.py")):
        name, source = str(file.relative_to(ROOT)), file.read_text()
        if not name.startswith(OWNERS) and re.search(_NAME, source, re.IGNORECASE):
            places += [f"{name}:{line}" for line in string_tests(source)]
    forbidden = [place for place in places if not place.startswith(tuple(EXCEPTIONS))]
    assert not forbidden, "Read a trait from apply/host/identity/transports.py instead:\n" + "\n".join(forbidden)
