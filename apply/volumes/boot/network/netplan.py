"""The plans of netplan, from `netplan get`, which validates and merges the YAML files as the boot does.

The files that netplan has generated in /run are no evidence, because the boot generates them again. Its generator is not run either,
because it can reload udev and start units.

`netplan get` stops at the first error. So does the boot before netplan 1.1, and it then starts nothing. Later versions skip the rest of
the definition, or a file that is no YAML, and start the others. Their library is then asked in the mode that the boot uses.
"""

import json
import re
from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from typing import Any

from apply.volumes.boot.network.files import entries_of, mentioning
from apply.volumes.boot.network.plan import NetworkHost, NotSetUp, Plan, PlannedLink, bond_mode, is_true, number
from apply.volumes.boot.network.running import BOND, BRIDGE, ETHERNET_MTU, HARDWARE, VLAN, Link
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError

DIRECTORIES = ("etc/netplan", "lib/netplan")
NETWORKD, NETWORK_MANAGER = "networkd", "NetworkManager"
_KINDS = {"ethernets": HARDWARE, "bonds": BOND, "bridges": BRIDGE, "vlans": VLAN}
_KNOWN_KEYS = re.compile(
    r"renderer|match|set-name|addresses|dhcp[46].*|dhcp-identifier|gateway[46]|routes|routing-policy|mtu|interfaces|parameters|id|link"
    r"|activation-mode|optional.*|link-local|accept-ra|nameservers|critical|ignore-carrier|wakeonlan|emit-lldp|ipv6-.*|.*-offload"
    r"|macaddress|networkmanager"
)
"""The keys that are evaluated or cannot keep a link from working."""
_KNOWN_PARAMETERS = re.compile(r"mode|stp|forward-delay|mii-monitor-interval|(up|down)-delay|lacp-rate|transmit-hash-policy|primary.*")
_KNOWN_PASSTHROUGH = re.compile(r".*\.(_|timestamp|addr-gen-mode|ip6-privacy|dns.*|flags)|ipv6\.method")
_ROUTE_KEYS = frozenset({"to", "via", "table", "metric", "on-link", "scope", "from"})
_REJECTION = re.compile(r"^Command failed|LibNetplanException:", re.MULTILINE)
"""The exit status does not show a rejection: it can be 0 then, and is 1 if netplan itself is broken."""
SKIPPING_ERRORS = (
    "import sys, netplan; from netplan.parser import Flags; parser = netplan.Parser(); parser.flags = Flags.IGNORE_ERRORS; "
    "parser.load_yaml_hierarchy(); state = netplan.State(); state.import_parser_results(parser); state._dump_yaml(sys.stdout)"
)
"""A program for the host's Python that prints the same as `netplan get`. Its imports fail before netplan 1.1."""
_STARTS_NOTHING = re.compile(r"^(ImportError|ModuleNotFoundError|netplan\S*Exception):", re.MULTILINE)
_REJECTED = NotSetUp("rejected", "netplan rejects its files", "Run `netplan get`, and correct the line that it reports")
_ENTRY = re.compile(r'("(?:[^"\\]|\\.)*"|[^"].*?):(?: (.*))?')

Definition = Mapping[str, Any]


def fill_plans(host: NetworkHost, plans: Mapping[str, Plan]) -> dict[str, str]:
    """Add the links to the plan of their renderer, and return the name of the file that networkd gets for each.

    Raises ValueError if the answer is not understood.
    """
    answer, has_error = _ask(host)
    for plan in plans.values():
        if answer is None:
            plan.rejection = _REJECTED
        elif has_error:
            plan.skipped = NotSetUp("partly-rejected", "netplan skips a part of its files because of an error", _REJECTED.cure)
    definitions = {identifier: (kind, definition) for identifier, kind, definition in _definitions(parse_answer(answer or ""))}
    untested = next((identifier for identifier, entry in definitions.items() if _may_stop_generator(*entry)), None)
    names = {identifier: _names(host, identifier, definition) for identifier, (_, definition) in definitions.items()}
    generated: dict[str, str] = {}
    for identifier, (kind, definition) in sorted(definitions.items()):
        plan = plans.get(definition["renderer"], plans[NETWORKD])
        if not names[identifier]:  # it may match an interface that no session uses
            _add_routes(plan.elsewhere, definition)
        for name in names[identifier]:
            if name in plan.links:  # the first file that matches applies
                continue
            link = plan.links[name] = _link(name, kind, definition, names)
            if untested is not None:
                link.doubt = f"netplan may fail to write the files for {untested}, and then starts nothing"
            if mentioning(entries_of(host.root / "run/netplan"), identifier):
                link.doubt = f"a file in /run/netplan, which a reboot removes, defines {name}"
            if plan is plans[NETWORKD]:
                generated[name] = f"10-netplan-{identifier}.network"
                if any(file.name.startswith(f"10-netplan-{identifier}.") for file in entries_of(host.root / "etc/systemd/network")):
                    link.doubt = link.may_add = f"a file in /etc/systemd/network overrides netplan's for {name}"
    _make_room_for_vlans(plans[NETWORKD].links)
    return generated


def _ask(host: NetworkHost) -> tuple[str | None, bool]:
    """Return the configuration that the boot would use, or None if it would use none, and whether the files have an error."""
    output = host.ask("netplan", "get")
    has_error = bool(_REJECTION.search(output.stderr))
    if has_error:
        output = host.ask("/usr/bin/python3", "-IB", "-c", SKIPPING_ERRORS)
        if _STARTS_NOTHING.search(output.stderr):
            return None, True
    if output.status:
        raise UnavailableError(f"it fails with the status {output.status}", code=PROGRAM_FAILED)
    return output.stdout, has_error


def _may_stop_generator(kind: str, definition: Definition) -> bool:
    """Return whether a definition has settings that netplan validates only while it writes networkd's files."""
    has_both = all(is_true(definition.get(f"dhcp{version}", "")) for version in (4, 6))
    overrides_differ = has_both and definition.get("dhcp4-overrides") != definition.get("dhcp6-overrides")
    return definition["renderer"] == NETWORKD and (overrides_differ or kind in ("wifis", "modems"))


def _definitions(document: Any) -> Iterator[tuple[str, str, Definition]]:
    network = document.get("network", {}) if isinstance(document, dict) else {}
    for title, section in network.items():
        if not isinstance(section, dict) or title == "openvswitch":
            continue
        renderer = section.get("renderer") or network.get("renderer") or NETWORKD
        for identifier, definition in section.items():
            if isinstance(definition, dict):
                yield identifier, _KINDS.get(title, title), {"renderer": renderer, **definition}


def _names(host: NetworkHost, identifier: str, definition: Definition) -> list[str]:
    """Return the names of the running links that a definition selects."""
    if "match" not in definition:
        return [identifier]
    return [name for name, link in host.links.items() if _selects(definition, link)]


def _selects(definition: Definition, link: Link) -> bool:
    match, new_name = definition["match"], definition.get("set-name")
    if link.kind != HARDWARE or new_name not in (None, link.name):
        return False
    if "macaddress" in match and match["macaddress"].lower() not in link.details.macs[-1:]:
        return False
    drivers = match.get("driver", "*")
    if not any(fnmatchcase(link.driver, pattern) for pattern in ([drivers] if isinstance(drivers, str) else drivers)):
        return False
    # The name that a renamed link had at first is not known any more.
    return bool(new_name) or any(fnmatchcase(name, match.get("name", "*")) for name in (link.name, *link.details.other_names))


def _link(name: str, kind: str, definition: Definition, names: Mapping[str, list[str]]) -> PlannedLink:
    parameters = definition.get("parameters", {})
    lowers = [definition["link"]] if kind == VLAN and "link" in definition else definition.get("interfaces", [])
    link = PlannedLink(kind, [lower for identifier in lowers for lower in names.get(identifier, ())])
    link.mtu, link.vlan_id = number(definition.get("mtu", "")), number(definition.get("id", "")) or 0
    link.bond_mode = bond_mode(parameters.get("mode", ""))
    # STP is netplan's default, but networkd gets it only together with a parameter.
    link.has_stp = is_true(parameters.get("stp", "true")) and (bool(parameters) or definition["renderer"] == NETWORK_MANAGER)
    link.sets_name = "set-name" in definition
    link.leases = {version for version in (4, 6) if is_true(definition.get(f"dhcp{version}", ""))}
    link.leases |= {6} if is_true(definition.get("accept-ra", "true")) else set()
    for entry in definition.get("addresses", ()):
        link.add_address(entry if isinstance(entry, str) else next(iter(entry)))
    _add_routes(link, definition)
    if "activation-mode" in definition:
        link.obstacle = NotSetUp("kept-down", f"netplan's activation-mode keeps {name} down", "Remove that line")
    passthrough = definition.get("networkmanager", {}).get("passthrough", {})
    for keys, known in ((definition, _KNOWN_KEYS), (parameters, _KNOWN_PARAMETERS), (passthrough, _KNOWN_PASSTHROUGH)):
        if not all(map(known.fullmatch, keys)):
            link.doubt = link.may_add = f"netplan's definition of {name} has a setting that the audit does not know"
    if link.sets_name and "name" in definition.get("match", {}):
        link.doubt = f"netplan finds {name} by an earlier name"
    return link


def _add_routes(link: PlannedLink, definition: Definition) -> None:
    for key in definition.keys() & {"gateway4", "gateway6"}:
        link.add_route("", definition[key])
    for route in definition.get("routes", ()):
        doubt = link.source_doubt(route.get("from", "")) if route.keys() <= _ROUTE_KEYS else "the route has further settings"
        link.add_route(route.get("to", ""), route.get("via", ""), table=route.get("table", ""), metric=route.get("metric", ""), doubt=doubt)
    for rule in definition.get("routing-policy", ()):
        if rule.keys() <= {"from", "to", "table", "priority"}:
            link.add_rule(rule.get("table", ""), rule.get("from", ""), rule.get("to", ""))
        else:
            link.may_add = "a routing rule has further settings"


def _make_room_for_vlans(links: Mapping[str, PlannedLink]) -> None:
    """Raise the MTU of each parent that has none, as networkd does."""
    for link in links.values():
        if link.kind == VLAN and (link.mtu or 0) > ETHERNET_MTU:
            for parent in (links[name] for name in link.lowers if name in links):
                parent.mtu = parent.mtu or link.mtu


def parse_answer(text: str) -> Any:
    """Return the output of `netplan get` with all scalars as text. It uses only YAML's block style. Raises ValueError."""
    lines: list[tuple[int, str]] = []
    for line in filter(str.strip, text.splitlines()):
        indent, content = len(line) - len(line.lstrip()), line.strip()
        # A dash becomes a line of its own, between the depths of its key and its item.
        lines += [(indent + 1, "-"), (indent + 2, content[2:])] if content.startswith("- ") else [(indent, content)]
    lines.reverse()
    document = _node(lines) if lines else {}
    if lines:
        raise ValueError("unexpected indentation")
    return document


def _node(lines: list[tuple[int, str]]) -> Any:
    """Remove one node from the end of `lines`, and return it."""
    depth, first = lines[-1]
    if first != "-" and not _ENTRY.fullmatch(first):
        return _scalar(lines.pop()[1])
    items, entries = [], {}
    while lines and lines[-1][0] == depth:
        content = lines.pop()[1]
        has_child = bool(lines) and lines[-1][0] > depth
        if content == "-" and has_child:
            items.append(_node(lines))
        elif entry := _ENTRY.fullmatch(content):
            entries[_scalar(entry[1])] = _node(lines) if has_child and entry[2] is None else _scalar(entry[2] or "")
        else:
            raise ValueError("unexpected line")
    return items or entries


def _scalar(text: str) -> Any:
    return json.loads(text) if text.startswith('"') or text in ("[]", "{}") else text
