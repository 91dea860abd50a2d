"""The plan of ifupdown.

`ifquery` shows a stanza's options, but neither its method nor the order of its commands. `ifup --no-act` prints the commands instead of
running them. Both get a state directory that cannot exist, so they answer for a fresh boot and take no lock.
"""

import os
import re
from collections.abc import Iterator, Mapping

from apply.cells.audit.boot import Service, Start
from apply.host.run_command import ProgramOutput
from apply.volumes.boot.network.commands import Commands
from apply.volumes.boot.network.files import entries_of, first_with
from apply.volumes.boot.network.interfaces_files import (
    DEFAULTS,
    add_effects,
    add_unstarted,
    describe_open_vswitch,
    exclusions,
    is_open_vswitch,
    main_file_name,
    service_setting,
)
from apply.volumes.boot.network.plan import NetworkHost, NotSetUp, Plan, PlannedLink, bond_mode, is_true
from apply.volumes.boot.network.running import BOND, BRIDGE, HARDWARE, OPEN_VSWITCH, VLAN
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.shell import shell_command

_STANZA = re.compile(r"^ifup: configuring interface ([^=\s]+)=(\S+) .*\n", re.IGNORECASE | re.MULTILINE)
_DRY_RUN = ("--no-act", "--verbose")
_REJECTED = "couldn't read interfaces file"
_SCRIPTS = "etc/network/if-pre-up.d"
_PACKAGED_SCRIPTS = frozenset({"bridge", "ethtool", "ifenslave", "openvswitch", "vlan", "wireless-tools", "wpasupplicant"})
_HELPERS = {BOND: ("ifenslave", ()), BRIDGE: ("bridge", ("usr/sbin/brctl", "sbin/brctl")), VLAN: ("vlan", ())}
"""For each kind of link, the script that creates it, and the places of the program that the script needs."""
_PACKAGES = {BOND: "ifenslave", BRIDGE: "bridge-utils", VLAN: "vlan"}
_PATTERNS = frozenset({"all", "regex"})

Options = Mapping[str, str]


def fill_plan(host: NetworkHost, plan: Plan) -> None:
    """Add the answers of ifupdown to `plan`."""
    _Ifupdown(host, plan).fill()


class _Ifupdown:
    def __init__(self, host: NetworkHost, plan: Plan) -> None:
        self._host = host
        self._plan = plan
        self._file = main_file_name(host)
        self._commands: dict[str, Commands] = {}
        self._stanzas: dict[str, str] = {}
        """The name of each interface's stanza, which can differ from its own."""
        self._options: dict[str, Options] = {}

    def fill(self) -> None:
        host, plan = self._host, self._plan
        if _REJECTED in self._ask("ifquery", "--list").stderr:  # the exit status is also 1 if one interface is unknown
            command = shell_command("ifquery", "--list", "--interfaces", self._file)
            plan.rejection = NotSetUp("rejected", "ifupdown rejects its files", f"Run `{command}`, and correct the line that it reports")
            return
        everything = ("--all", *exclusions(host.root))
        self._add(self._dry_run(*everything))
        if not self._stanzas:  # it always starts the loopback interface
            raise UnavailableError("`ifup --no-act` fails, or its answer is not understood", code=PROGRAM_FAILED)
        if first_with(plan.files, r"^\s*allow-hotplug\s"):
            self._add_hotplug()
        self._add_bonds_of_members()
        for name in host.links.keys() & self._stanzas.keys():
            self._describe(name, plan.links[name], self._options_of(name))
        self._check_order()
        for name in host.links:
            self._add_lowers(name)
        self._finish()

    def _ask(self, program: str, *arguments: str) -> ProgramOutput:
        return self._host.ask(program, "--no-mappings", f"--state-dir={os.devnull}", f"--interfaces={self._file}", *arguments)

    def _dry_run(self, *arguments: str) -> Iterator[tuple[str, str, list[str]]]:
        """Yield the interface, the name and the commands of each stanza that would be started."""
        parts = _STANZA.split(self._ask("ifup", *_DRY_RUN, *arguments).stderr)
        for interface, stanza, text in zip(parts[1::3], parts[2::3], parts[3::3], strict=True):
            yield interface, stanza, [line for line in text.splitlines() if not line.startswith("ifup: ")]

    def _add(self, stanzas: Iterator[tuple[str, str, list[str]]], service: Service | None = None) -> None:
        earlier, seen = set(self._stanzas), set[tuple[str, ...]]()
        for interface, stanza, lines in stanzas:
            name = interface.partition(":")[0]
            own = [line for line in lines if not line.startswith(("if test -d", "run-parts"))]
            # Without a state, the parent of several VLANs is shown several times.
            if (interface == name and name in earlier) or (interface, *own) in seen:
                continue
            seen.add((interface, *own))
            if name not in self._commands:
                self._plan.links[name] = PlannedLink(service=service)
                self._commands[name] = Commands(name, self._plan.links[name], self._host.links, stops_at_failure=True)
            if interface == name:
                self._stanzas[name] = stanza
            for line in own:
                self._commands[name].add(line)

    def _add_hotplug(self) -> None:
        """Add the hardware that udev announces at boot, with its VLANs. Nothing creates a bond or a bridge of this class."""
        hardware = {name for name, link in self._host.links.items() if link.kind == HARDWARE}
        stanzas = (stanza for stanza in self._dry_run("--all", "--allow=hotplug") if stanza[0].partition(".")[0] in hardware)
        self._add(stanzas, Service("ifup@.service", Start.MASKED if self._host.units.is_masked("ifup@.service") else Start.ON_DEMAND))

    def _add_bonds_of_members(self) -> None:
        """Add the bonds that their members start with the option `bond-master`."""
        for name in sorted(self._host.links.keys() & self._stanzas.keys()):
            bond = self._options_of(name).get("bond-master", "")
            if bond in self._host.links:
                if bond not in self._stanzas:
                    self._add(self._dry_run("--", bond), self._plan.links[name].service)
                if bond in self._plan.links:
                    self._plan.links[bond].lowers.append(name)

    def _options_of(self, name: str) -> Options:
        if name not in self._options:
            lines = self._ask("ifquery", "--", self._stanzas[name]).stdout.splitlines()
            self._options[name] = {key.replace("_", "-"): value for key, _, value in (line.partition(": ") for line in lines)}
        return self._options[name]

    def _describe(self, name: str, link: PlannedLink, options: Options) -> None:
        members = options.get("bond-slaves") or options.get("slaves", "")
        if is_open_vswitch(self._host.links[name], options):
            describe_open_vswitch(self._host, self._plan, link, options)
        elif "bridge-ports" in options:
            link.kind, link.lowers = BRIDGE, options["bridge-ports"].split()
            link.has_stp, link.filters_vlans = is_true(options.get("bridge-stp", "")), options.get("bridge-vlan-aware") == "yes"
        elif members or "bond-mode" in options:
            link.kind, link.bond_mode = BOND, bond_mode(options.get("bond-mode", ""))
            link.lowers += members.split()
            if "bond-min-links" in options:
                link.doubt = f"{name} needs a minimum of links"
        elif vlan := re.fullmatch(r"(.+)\.(\d+)|vlan(\d+)", name):
            link.kind, link.vlan_id = VLAN, int(vlan[2] or vlan[3])
            link.lowers = (vlan[1] or options.get("vlan-raw-device", "")).split()
        link.lowers = [lower for lower in link.lowers if lower != "none"]
        if not _PATTERNS.isdisjoint(link.lowers):
            link.lowers, link.doubt = list(self._host.links[name].lowers), f"the ports of {name} are given as a pattern"
        # ifupdown itself creates a VLAN whose name has a dot.
        if link.kind in _HELPERS and not (link.kind == VLAN and "." in name) and not self._has_helper(link.kind):
            package = _PACKAGES[link.kind]
            link.obstacle = NotSetUp(
                "package-missing", f"ifupdown cannot create {name} without the package {package}", f"Install {package}"
            )

    def _has_helper(self, kind: str) -> bool:
        script, places = _HELPERS[kind]
        root = self._host.root
        return os.access(root / _SCRIPTS / script, os.X_OK) and (not places or any((root / place).exists() for place in places))

    def _check_order(self) -> None:
        """Doubt each link that is started before a bond or a bridge below it. ifupdown follows the order of the `auto` lines."""
        links, order = self._plan.links, list(self._stanzas)
        for position, name in enumerate(order):
            if later := [lower for lower in links[name].lowers if lower in order[position:] and links[lower].kind in (BOND, BRIDGE)]:
                links[name].doubt = f"ifupdown starts {name} before {later[0]}"

    def _add_lowers(self, name: str) -> None:
        """Add the interfaces that the scripts of `name` start, whether or not they have a stanza."""
        link = self._plan.links.get(name)
        if link is None:
            return
        for lower in (lower for lower in link.lowers if lower in self._host.links):
            vlan = re.fullmatch(r"(.+)\.(\d+)", lower) if link.kind == BRIDGE else None
            if lower not in self._plan.links and (vlan or self._host.links[lower].kind == HARDWARE):
                self._plan.links[lower] = PlannedLink(VLAN, [vlan[1]], vlan_id=int(vlan[2])) if vlan else PlannedLink()
                self._plan.links[lower].service = link.service
                self._add_lowers(lower)
            if link.kind == BRIDGE and link.mtu and lower in self._plan.links:
                self._plan.links[lower].mtu = link.mtu
            if link.kind == VLAN and "vlan-raw-device" in self._options.get(name, ()) and lower in self._plan.links:
                self._plan.links[lower].mtu = max(self._plan.links[lower].mtu or 0, link.mtu or 0) or None

    def _finish(self) -> None:
        host, plan = self._host, self._plan
        doubt = self._doubt_about_all()
        for name, commands in self._commands.items():
            link = plan.links[name]
            if not commands.sets_up and link.kind not in (BRIDGE, OPEN_VSWITCH):  # their scripts set them up
                problem = f"ifupdown's commands for {name} do not bring it up"
                command = shell_command("ifup", "--no-act", "--force", "--", name)
                link.obstacle = link.obstacle or NotSetUp("not-brought-up", problem, f"Correct its stanza. `{command}` shows the commands")
                if link.may_add:
                    link.obstacle, link.doubt = None, link.may_add
        for link in plan.links.values():
            link.doubt = link.doubt or doubt
        add_effects(host, plan, self._commands.values())
        add_unstarted(host, plan)
        plan.may_start = plan.may_start or (doubt if "mapping" in doubt else "")

    def _doubt_about_all(self) -> str:
        host = self._host
        if first_with(self._plan.files, r"^\s*(mapping|rename|no-scripts)\s"):
            return "the files of ifupdown have a `mapping`, `rename` or `no-scripts` line"
        if service_setting(host.root, "CONFIGURE_INTERFACES") == "no":
            return f"/{DEFAULTS} sets CONFIGURE_INTERFACES=no"
        # If one of these scripts fails, no interface starts.
        own = [script for script in entries_of(host.root / _SCRIPTS) if script.name not in _PACKAGED_SCRIPTS]
        changed = host.changed_since(own, 0)
        return f"the script {changed} may fail" if changed else ""
