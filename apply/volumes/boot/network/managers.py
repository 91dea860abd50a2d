"""The network managers of a host, and the units that start them."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from apply.cells.audit.boot import Service, Start
from apply.volumes.boot.network import ifupdown, ifupdown2, interfaces_files, netplan, network_manager, networkd
from apply.volumes.boot.network.files import with_contents
from apply.volumes.boot.network.naming import naming_files, setting_rules
from apply.volumes.boot.network.plan import NetworkHost, NotSetUp, Plan
from apply.volumes.boot.units import is_nulled
from store.errors import UnavailableError

_OTHER_MANAGERS = {
    "wicked.service": ("etc/sysconfig/network", "etc/wicked", "usr/sbin/wicked"),
    "network.service": (network_manager.OLD_PROFILES, "etc/sysconfig/network", "etc/rc.d/init.d/network"),
    "dhcpcd.service": ("etc/dhcpcd.conf", "usr/sbin/dhcpcd"),
    "connman.service": ("etc/connman", "var/lib/connman", "usr/sbin/connmand"),
}
"""The managers that cannot be asked, with their files."""
_IFUPDOWN_PROGRAMS = (
    "etc/network/if-pre-up.d",
    "etc/network/if-up.d",
    ifupdown2.SETTINGS,
    "usr/sbin/ifup",
    "usr/sbin/brctl",
    "usr/bin/ovs-vsctl",
)
_NETPLAN_GENERATORS = (
    "etc/systemd/system-generators/netplan",
    "usr/lib/systemd/system-generators/netplan",
    "lib/systemd/system-generators/netplan",
)
_NETPLAN_UNIT = "netplan-configure.service"
"""Since netplan 1.2, this unit writes the files instead of the generator."""


def watched_paths(root: Path, *, is_proxmox: bool) -> list[Path]:
    """Return the paths whose change can alter a plan, apart from systemd's units."""
    names = (
        *_IFUPDOWN_PROGRAMS,
        *networkd.DIRECTORIES[:3],
        *netplan.DIRECTORIES,
        *_NETPLAN_GENERATORS,
        *network_manager.PROFILES,
        *network_manager.SETTINGS,
        *(name for names in _OTHER_MANAGERS.values() for name in names),
    )
    of_udev = [*naming_files(root), *setting_rules(root)]
    return [*interfaces_files.configuration(root, is_proxmox=is_proxmox), *with_contents(root, *names), *of_udev]


def read_plans(host: NetworkHost) -> list[Plan]:
    """Return the plans of all managers. Raises OSError if a file is unreadable."""
    of_netplan, generated = _netplan_plans(host)
    plans = [_ifupdown_plan(host), *of_netplan, _networkd_plan(host, generated), _network_manager_plan(host)]
    for unit, names in _OTHER_MANAGERS.items():
        service = host.units.service(unit)
        if service.start is Start.UNKNOWN and _has_enabled_script(host, unit):
            service = Service(unit, Start.ON_DEMAND)
        if service.start in (Start.ENABLED, Start.ON_DEMAND):
            plans.append(Plan(unit, service, with_contents(host.root, *names), may_start=f"{unit} cannot be asked"))
    return plans


def _has_enabled_script(host: NetworkHost, unit: str) -> bool:
    """Return whether systemd makes this unit of an enabled init script, as for RHEL's network-scripts (systemd-sysv-generator(8))."""
    name = unit.removesuffix(".service")
    is_linked = any(host.root.glob(f"etc/rc.d/rc[234].d/S[0-9][0-9]{name}"))
    return is_linked and os.access(host.root / "etc/rc.d/init.d" / name, os.X_OK)


@contextmanager
def _asking(*plans: Plan) -> Iterator[None]:
    """Empty the plans if their tool gives no answer. Their manager may then start anything."""
    try:
        yield
    except (UnavailableError, ValueError) as error:
        reason = error if isinstance(error, UnavailableError) else "its answer is not understood"
        for plan in plans:
            plan.links, plan.may_start, plan.is_unreadable = {}, f"{plan.manager} cannot be asked: {reason}", True


def _ifupdown_plan(host: NetworkHost) -> Plan:
    root = host.root
    program = next((path.resolve() for path in (root / "usr/sbin/ifquery", root / "sbin/ifquery") if path.exists()), None)
    is_second = program is not None and "ifupdown2" in program.parent.name + program.name
    service = host.units.service("networking.service")
    if program is None and not (root / "sbin/ifup").exists() and not (root / "usr/sbin/ifup").exists():
        service = Service(service.unit)
    files = interfaces_files.configuration(root, is_proxmox=host.is_proxmox)
    plan = Plan("ifupdown2" if is_second else "ifupdown", service, files, with_contents(root, *_IFUPDOWN_PROGRAMS))
    if service.start is Start.UNKNOWN:
        return plan
    if not any((root / directory / "ip").exists() for directory in ("usr/bin", "usr/sbin", "bin", "sbin")):
        plan.rejection = NotSetUp("program-missing", f"{plan.manager} needs the program ip, which is not installed", "Install iproute2")
        return plan
    with _asking(plan):
        if is_second:
            ifupdown2.fill_plan(host, plan)
        elif program is not None and program.name == "ifup":  # ifupdown is one program with three names
            ifupdown.fill_plan(host, plan)
        else:
            plan.may_start = "this variant of ifupdown cannot be asked"
    return plan


def _netplan_plans(host: NetworkHost) -> tuple[list[Plan], dict[str, str]]:
    """Return a plan for each renderer, and the names of the files that networkd gets."""
    files, generators = with_contents(host.root, *netplan.DIRECTORIES), [host.root / name for name in _NETPLAN_GENERATORS]
    generator = next(filter(Path.exists, generators), None)
    if generator is None or is_nulled(generator) or not any(file.suffix == ".yaml" for file in files):
        return [Plan("the generator of netplan", Service(), files)], {}
    of_networkd = host.units.service(networkd.UNIT)
    if of_networkd.start is Start.DISABLED:  # netplan's generator enables it
        of_networkd = Service(networkd.UNIT, Start.ON_DEMAND)
    services = {netplan.NETWORKD: of_networkd, netplan.NETWORK_MANAGER: host.units.service(network_manager.UNIT)}
    if (writer := host.units.service(_NETPLAN_UNIT)).stays_stopped:
        services = dict.fromkeys(services, writer)
    plans = {renderer: Plan("netplan", service, files, generators) for renderer, service in services.items()}
    plans[netplan.NETWORKD].programs = [*generators, *with_contents(host.root, networkd.DIRECTORIES[0])]
    generated: dict[str, str] = {}
    with _asking(*plans.values()):
        generated = netplan.fill_plans(host, plans)
    if plans[netplan.NETWORK_MANAGER].links:
        network_manager.apply_settings(host, plans[netplan.NETWORK_MANAGER])
        _doubt_without_wait(host, plans[netplan.NETWORK_MANAGER], "NetworkManager-wait-online.service", by_generator=False)
    _doubt_without_wait(host, plans[netplan.NETWORKD], "systemd-networkd-wait-online.service", by_generator=True)
    return list(plans.values()), generated


def _networkd_plan(host: NetworkHost, generated: dict[str, str]) -> Plan:
    service = host.units.service(networkd.UNIT)
    if generated and service.start is Start.DISABLED:
        service = Service(networkd.UNIT, Start.ON_DEMAND)
    files = with_contents(host.root, *networkd.DIRECTORIES[:2])
    programs = with_contents(host.root, networkd.DIRECTORIES[2], "usr/lib/systemd/systemd-networkd")
    plan = Plan("systemd-networkd", service, files, programs)
    is_unused = service.stays_stopped and not any(file.suffix == ".network" for file in files)
    if service.start is not Start.UNKNOWN and not is_unused:
        with _asking(plan):
            networkd.fill_plan(host, plan, generated)
    _doubt_without_wait(host, plan, "systemd-networkd-wait-online.service", by_generator=bool(generated))
    return plan


def _network_manager_plan(host: NetworkHost) -> Plan:
    files = with_contents(host.root, *network_manager.PROFILES, network_manager.OLD_PROFILES)
    programs = with_contents(host.root, *network_manager.SETTINGS, "usr/sbin/NetworkManager")
    plan = Plan("NetworkManager", host.units.service(network_manager.UNIT), files, programs)
    if plan.service.start is not Start.UNKNOWN:
        with _asking(plan):
            network_manager.fill_plan(host, plan)
    _doubt_without_wait(host, plan, "NetworkManager-wait-online.service", by_generator=False)
    return plan


def _doubt_without_wait(host: NetworkHost, plan: Plan, unit: str, *, by_generator: bool) -> None:
    """Doubt all links if the logins have waited for them in this boot, and would not in the next."""
    has_run = (host.root / "run/systemd/units" / f"invocation:{unit}").is_symlink()
    if has_run and (host.units.is_masked(unit) or (not by_generator and host.units.service(unit).stays_stopped)):
        plan.lost_wait = f"{unit} has run in this boot but would not in the next, so the logins may come before the network"
