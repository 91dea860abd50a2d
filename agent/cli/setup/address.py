"""At which of its addresses a new node is reached: said by the settings, by --address, by there being one, or by a person."""

from ipaddress import IPv4Address, IPv6Address, ip_address

import click

from agent.cli.base import Misuse
from agent.cli.setup.terminal import Terminal
from agent.settings.file import GossipSettings
from agent.settings.own_addresses import Address, accepts, at, host_of, present, reachable
from agent.settings.value_types import WILDCARDS


def is_open(gossip: GossipSettings) -> bool:
    """Whether there are several, and the settings do not say which."""
    return gossip.advertise is None and len(reachable(gossip.listen)) > 1


def choose(gossip: GossipSettings, given: str | None, terminal: Terminal | None) -> dict[str, str]:
    """The settings of `[gossip]` that must be added for the choice to last. Raises Misuse if it is wrong, or nobody makes it."""
    ip = _asked(reachable(gossip.listen), terminal) if given is None else _checked(gossip, given)
    pairs = {"advertise": (gossip.advertise, gossip.listen), "join_advertise": (gossip.join_advertise, gossip.join_listen)}
    return {
        name: at(ip, listen) for name, (told, listen) in pairs.items() if not told and host_of(listen) in WILDCARDS and accepts(listen, ip)
    }


def _checked(gossip: GossipSettings, given: str) -> IPv4Address | IPv6Address:
    found = f"this host has {_listed(reachable('tcp://[::]:0')) or 'none that others reach'}"
    other = "a name, or the address of a relay, is set as gossip.advertise"
    try:
        ip = ip_address(given.strip("[]"))
    except ValueError:
        raise Misuse(f"--address {given!r} is no IP address without a port: {found}; {other}") from None
    if gossip.advertise is not None:
        if at(ip, gossip.advertise) != gossip.advertise:
            raise Misuse(f"--address {given} differs from the setting gossip.advertise, {gossip.advertise}: leave one of them out")
    elif not ip.is_loopback and ip not in {each.ip for each in present()}:
        raise Misuse(f"--address {given} is on no interface that is up: {found}; {other}")
    elif not accepts(gossip.listen, ip):
        raise Misuse(f"--address {given} is not listened at: change the setting gossip.listen, which is {gossip.listen}")
    return ip


def _asked(found: list[Address], terminal: Terminal | None) -> IPv4Address | IPv6Address:
    if terminal is not None:
        click.echo("this host has several addresses:", err=True)
        answers = {}
        for number, each in enumerate(found, 1):
            click.echo(f"  {number}  {_listed([each])}", err=True)
            answers[str(number)] = answers[str(each.ip)] = each.ip
        while (answer := terminal.ask(f"at which one do the other nodes reach it? [1-{len(found)}] ")) is not None:
            if answer in answers:
                return answers[answer]
    raise Misuse(f"this host has several addresses: {_listed(found)}; name the one that other nodes reach with --address")


def _listed(found: list[Address]) -> str:
    return ", ".join(f"{each.ip} ({each.interface})" for each in found)
