"""Selection of the address that a new node advertises: from the settings, from --address, the only one available, or by prompt."""

from ipaddress import IPv4Address, IPv6Address, ip_address

import click

from agent.base.settings.own_addresses import InterfaceAddress, external_addresses, host_of, interface_addresses, listens_on, with_host
from agent.base.settings.schema import GossipSettings
from agent.base.settings.value_types import WILDCARDS
from agent.cli.base import CliUsageError
from agent.cli.setup.terminal import Terminal


def is_address_ambiguous(gossip: GossipSettings) -> bool:
    """Return whether the host has several usable addresses and the settings do not select one."""
    return gossip.advertise is None and len(external_addresses(gossip.listen)) > 1


def choose_address(gossip: GossipSettings, given: str | None, terminal: Terminal | None) -> dict[str, str]:
    """Return the `[gossip]` settings to add so that the chosen address persists.

    Raises `CliUsageError` if the given address is invalid, or if none was chosen.
    """
    ip = _prompt_for_address(external_addresses(gossip.listen), terminal) if given is None else _validate_address(gossip, given)
    pairs = {"advertise": (gossip.advertise, gossip.listen), "join_advertise": (gossip.join_advertise, gossip.join_listen)}
    return {
        name: with_host(ip, listen)
        for name, (configured, listen) in pairs.items()
        if not configured and host_of(listen) in WILDCARDS and listens_on(listen, ip)
    }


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
