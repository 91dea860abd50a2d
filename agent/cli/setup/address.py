"""Selection of the address that a new node advertises: from the settings, from --address, the only one available, or by prompt."""

from collections.abc import Collection
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address, ip_address

import click

from agent.base.settings.own_addresses import (
    InterfaceAddress,
    external_addresses,
    interface_addresses,
    ip_of,
    is_loopback,
    is_wildcard,
    listens_on,
    on_all_addresses,
    with_host,
)
from agent.base.settings.schema import GossipSettings
from agent.cli.base import CliUsageError
from agent.cli.setup.terminal import Terminal


def needs_settings(gossip: GossipSettings, in_file: Collection[str]) -> bool:
    """Return whether `choose_address` would ask for an address or add a setting, even without --address."""
    return _is_ambiguous(gossip, in_file) or bool(choose_address(gossip, in_file, None, None))


def choose_address(gossip: GossipSettings, in_file: Collection[str], given: str | None, terminal: Terminal | None) -> dict[str, str]:
    """Return the `[gossip]` settings to add, so that the chosen address persists and the agent listens on it.

    `in_file` has the names that the settings file sets already. Raises `CliUsageError` if the given address is invalid, or if none was
    chosen.
    """
    ipv6_listeners = _ipv6_listeners(gossip, in_file)
    candidates = _candidates(gossip, in_file)
    if given is not None:
        ip = _validate_address(replace(gossip, listen=ipv6_listeners.get("listen", gossip.listen)), given)
    elif _is_ambiguous(gossip, in_file):
        ip = _prompt_for_address(candidates, terminal)
    else:
        return ipv6_listeners if _is_reached_by_ipv6(gossip, candidates) else {}
    added = ipv6_listeners if ip.version == 6 else {}
    for name, listener in (("advertise", "listen"), ("join_advertise", "join_listen")):
        listen = added.get(listener, getattr(gossip, listener))
        if getattr(gossip, name) is None and is_wildcard(listen) and listens_on(listen, ip):
            added[name] = with_host(ip, listen)
    return added


def _ipv6_listeners(gossip: GossipSettings, in_file: Collection[str]) -> dict[str, str]:
    """Return the settings that make the default listeners accept IPv6. The defaults stay IPv4, so that an upgrade opens no port."""
    return {name: on_all_addresses(getattr(gossip, name)) for name in ("listen", "join_listen") if name not in in_file}


def _candidates(gossip: GossipSettings, in_file: Collection[str]) -> list[InterfaceAddress]:
    """Return the addresses to choose from. With the default listener, IPv6 addresses count only on a host without IPv4."""
    return external_addresses(gossip.listen) or external_addresses(_ipv6_listeners(gossip, in_file).get("listen", gossip.listen))


def _is_ambiguous(gossip: GossipSettings, in_file: Collection[str]) -> bool:
    return gossip.advertise is None and len(_candidates(gossip, in_file)) > 1


def _is_reached_by_ipv6(gossip: GossipSettings, candidates: list[InterfaceAddress]) -> bool:
    if gossip.advertise is not None:
        if is_loopback(gossip.advertise):
            return False
        if ip := ip_of(gossip.advertise):
            return ip.version == 6
    return {address.ip.version for address in candidates} == {6}


def _validate_address(gossip: GossipSettings, given: str) -> IPv4Address | IPv6Address:
    available = f"This host has {_format_addresses(external_addresses('tcp://[::]:0')) or 'no external address'}"
    advice = "To use a host name or the address of a relay, set gossip.advertise"
    try:
        ip = ip_address(given.strip("[]"))
    except ValueError:
        raise CliUsageError(f"--address {given!r} must be an IP address without a port. {available}. {advice}") from None
    if gossip.advertise is not None:
        if with_host(ip, gossip.advertise) != gossip.advertise:
            raise CliUsageError(f"--address {given} differs from the setting gossip.advertise ({gossip.advertise}). Remove one of them")
    elif not ip.is_loopback and ip not in {address.ip for address in interface_addresses()}:
        raise CliUsageError(f"--address {given} does not belong to an active interface. {available}. {advice}")
    elif not listens_on(gossip.listen, ip):
        raise CliUsageError(f"the agent would not listen on --address {given}. Change the setting gossip.listen ({gossip.listen})")
    return ip


def _prompt_for_address(addresses: list[InterfaceAddress], terminal: Terminal | None) -> IPv4Address | IPv6Address:
    if terminal is not None:
        click.echo("This host has several addresses:", err=True)
        choices = {}
        for number, address in enumerate(addresses, 1):
            click.echo(f"  {number}  {_format_addresses([address])}", err=True)
            choices[str(number)] = choices[str(address.ip)] = address.ip
        while (answer := terminal.ask(f"Which address should the other nodes connect to? [1-{len(addresses)}] ")) is not None:
            if answer in choices:
                return choices[answer]
    raise CliUsageError(
        f"this host has several addresses: {_format_addresses(addresses)}. "
        f"Use --address to specify the address that the other nodes connect to"
    )


def _format_addresses(addresses: list[InterfaceAddress]) -> str:
    return ", ".join(f"{address.ip} ({address.interface})" for address in addresses)
