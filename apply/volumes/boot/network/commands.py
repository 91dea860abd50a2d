"""The effect of the shell commands that ifupdown and ifupdown2 run for an interface. Only plain calls of `ip` are evaluated."""

import re
import shlex
from collections.abc import Collection, Sequence
from ipaddress import ip_interface, ip_network
from itertools import pairwise

from apply.volumes.boot.network.plan import PlannedLink, number

_IGNORED_STATUS = re.compile(r"\s*(?:[12]?>\s*/dev/null\s*|2>&1\s*)*\|\|\s*(?:(?:/usr)?/bin/)?(?:true|:)\s*(?:#.*)?$")
_SHELL_SYNTAX = re.compile(r"[;&|<>$`()*?]")
_CANNOT_FAIL = re.compile(r"(?:run-parts --exit-on-error|sysctl -q -e -w|if test -d|/usr/lib\w*/ifupdown/|/lib/ifupdown/|sleep \d+$)")
"""The start of ifupdown's own commands that neither fail nor configure anything of interest."""
_DHCP_CLIENT = re.compile(r'(?:CLIENT="-i";.*\s)?(?:/\S+/)?(?:dhclient|dhcpcd|udhcpc)\s')
_SELF_CONTAINED = re.compile(r"(?:/\S+/)?(?:ip(?! -b)|ifconfig|route|ethtool|sysctl|modprobe|logger|ip6?tables\S*|nft|tc)\s")
"""The programs that add no address, route or MTU other than one in their arguments."""
_NO_DHCP_CLIENT = "echo 'No DHCP client"
_REMOVES = re.compile(r"\b(?:ip|ifconfig|route)\b.*\b(?:del|delete|flush|down|nomaster)\b|\bifdown\b")
_ADDS_ROUTING = re.compile(r"\b(?:ip\s+(?:-[46]\s+)?(r|ro|route|ru|rule)|route)\s+(?:add|replace|append|prepend)\s+([^;&|]*)")
_MAC = re.compile(r"[0-9a-f]{2}(?::[0-9a-f]{2}){5}", re.IGNORECASE)


class Commands:
    """The commands of the interface `name`, which are added to `link` in their order.

    With `stops_at_failure`, as in ifupdown, a command that cannot be evaluated makes all later ones doubtful.
    """

    def __init__(self, name: str, link: PlannedLink, existing: Collection[str], *, stops_at_failure: bool) -> None:
        self._name = name
        self._link = link
        self._existing = existing
        self._stops_at_failure = stops_at_failure
        self._doubt = ""
        self.sets_up = False
        self.other_mtus: dict[str, int] = {}
        self.unevaluated: list[str] = []

    def add(self, line: str) -> None:
        """Add the next command."""
        command, ignores_status = _IGNORED_STATUS.subn("", re.sub(r"\$IFACE\b|\$\{IFACE\}", self._name, line.strip()))
        if not command or command.startswith(_NO_DHCP_CLIENT) or _CANNOT_FAIL.match(command) or self._evaluate(command):
            return
        self.unevaluated.append(command)
        reason = f"the stanza of {self._name} runs a command whose effect is unknown"
        if _SHELL_SYNTAX.search(command) or not _SELF_CONTAINED.match(command):
            self._link.may_add = reason
        if _REMOVES.search(command):
            self._link.doubt = reason
        if self._stops_at_failure and not ignores_status:
            self._doubt = f"the stanza of {self._name} runs a command that may fail"

    def _evaluate(self, command: str) -> bool:
        if _DHCP_CLIENT.match(command):
            self._link.leases.add(6 if " -6 " in command else 4)
            return self._configures(sets_up=True)
        try:
            words = [word for word in shlex.split(command, comments=True) if word not in ("-4", "-6")]
        except ValueError:
            return False
        if _SHELL_SYNTAX.search(" ".join(words)) or len(words) < 4 or words[0].rpartition("/")[2] != "ip":
            return False
        match words[1:3]:
            case ["link" | "l", "set"]:
                return self._set_link(words[3:])
            case ["address" | "addr" | "a", "add" | "replace"]:
                return self._add_address(words[3:])
            case ["route" | "ro" | "r", "add" | "replace"]:
                return self._add_route(words[3:])
            case ["rule" | "ru", "add"]:
                rule = _arguments(words[3:], "", ("from", "to", "table", "lookup", "priority", "prio", "pref"))
                table = rule.get("table") or rule.get("lookup")
                return bool(table and self._link.add_rule(table, rule.get("from", ""), rule.get("to", "")) and self._configures())
        return False

    def _configures(self, *, sets_up: bool = False) -> bool:
        self.sets_up |= sets_up
        self._link.doubt = self._link.doubt or self._doubt
        return True

    def _is_own(self, device: str) -> bool:
        return device.partition(":")[0] == self._name

    def _set_link(self, words: Sequence[str]) -> bool:
        arguments = _arguments(words, "dev", ("mtu", "address", "alias", "txqueuelen"), flags=("up",))
        device, mtu = arguments.get("dev", ""), number(arguments.get("mtu", ""))
        if ("mtu" in arguments and mtu is None) or ("address" in arguments and not _MAC.fullmatch(arguments["address"])):
            return False
        if self._is_own(device):
            self._link.mtu = mtu or self._link.mtu
            return self._configures(sets_up="up" in arguments)
        if device in self._existing and mtu is not None:
            self.other_mtus[device] = mtu
        return device in self._existing and self._configures()

    def _add_address(self, words: Sequence[str]) -> bool:
        arguments = _arguments(words, "local", ("dev", "broadcast", "brd", "label"), flags=("nodad",))
        try:
            address = ip_interface(arguments.get("local", ""))
        except ValueError:
            return False
        if not self._is_own(arguments.get("dev", "")) or address in self._link.addresses:
            return False
        self._link.addresses.append(address)
        return self._configures()

    def _add_route(self, words: Sequence[str]) -> bool:
        route = _arguments(words, "to", ("via", "dev", "src", "metric", "table"), flags=("onlink",))
        destination, gateway = route.get("to", ""), route.get("via", "")
        if not destination or not (gateway or "dev" in route) or not self._is_own(route.get("dev", self._name)):
            return False
        try:
            ip_network("::/0" if destination == "default" else destination)  # the kernel rejects a prefix with host bits
            is_neighbour = not gateway or any(ip_interface(gateway).ip in address.network for address in self._link.addresses)
        except ValueError:
            return False
        if not (is_neighbour or "onlink" in route or self._link.leases):
            return False
        doubt = self._doubt or self._link.source_doubt(route.get("src", ""))
        return self._link.add_route(destination, gateway, table=route.get("table", ""), metric=route.get("metric", ""), doubt=doubt)


def add_possible_routing(command: str, link: PlannedLink) -> None:
    """Add the routes and rules that a command which was not evaluated would add if it succeeds, without their other conditions."""
    for kind, text in _ADDS_ROUTING.findall(command):
        words = text.split()
        after = dict(pairwise(words))
        table = after.get("table") or after.get("lookup", "")
        if kind.startswith("ru"):
            link.add_rule(table, after.get("from", ""), after.get("to", ""))
        elif destination := next((word for word in words if word == "default" or word[0].isdigit() or ":" in word), None):
            prefix = f"{destination}/{after['netmask']}" if "netmask" in after else destination
            link.add_route(prefix, after.get("via") or after.get("gw", ""), table=table, metric=after.get("metric", ""))


def _arguments(words: Sequence[str], default: str, keys: Collection[str], flags: Collection[str] = ()) -> dict[str, str]:
    """Return the arguments of `ip`, or none if one is unknown. The keyword `default` may be left out before its value."""
    arguments: dict[str, str] = {}
    remaining = iter(words)
    for word in remaining:
        if word in flags:
            key, value = word, word
        elif word == default or word in keys:
            key, value = word, next(remaining, "")
        else:
            key, value = default, word
        if not key or not value or key in arguments:
            return {}
        arguments[key] = value
    return arguments
