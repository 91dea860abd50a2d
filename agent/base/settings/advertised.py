"""The address that this node gives to other nodes.

An address in the settings is used as it is. A wildcard is replaced by the first of these:

1. the registered address, if other nodes use it and the host still has it
2. the source address of the default IPv4 route
3. the host's only external address
4. the registered address
5. loopback, for a new node on a host without any address. The setup, the log and each token then warn about it.
"""

from agent.base.settings import own_addresses
from agent.base.settings.own_addresses import host_of, ip_of, is_local, is_loopback, is_wildcard, listens_on, with_host
from agent.base.settings.schema import GossipSettings

_LOOPBACK = "tcp://127.0.0.1:0"


class OwnAddress:
    """The endpoints that the registration, the announcements, the tokens and the doctor all use."""

    endpoint: str
    join_endpoint: str

    def __init__(self, gossip: GossipSettings, registered: str | None = None, *, has_peers: bool = False) -> None:
        self._gossip = gossip
        self.bound: dict[str, str] = {}
        """The numeric endpoint of each open listener, by the name of its setting."""
        self.refresh(registered, has_peers=has_peers)
        self.was_local = is_local(self.endpoint)
        """Whether the host had the address at the start, which proves that the address is not that of a relay."""

    @property
    def is_automatic(self) -> bool:
        """Whether the settings leave the choice of `endpoint` to the agent."""
        return self._gossip.advertise is None and is_wildcard(self._gossip.listen)

    @property
    def follows_host(self) -> bool:
        """Whether `refresh` can change an endpoint."""
        return self.is_automatic or self._is_join_automatic

    @property
    def _is_join_automatic(self) -> bool:
        return self._gossip.join_advertise is None and is_wildcard(self._gossip.join_listen)

    def refresh(self, registered: str | None, *, has_peers: bool) -> None:
        """Choose the endpoints from the host's current addresses. Blocks while the kernel changes a network interface."""
        gossip = self._gossip
        self.endpoint = gossip.advertise or _without_wildcard(gossip.listen, registered, prefer_known=has_peers)
        external = None if is_loopback(self.endpoint) else self.endpoint
        self.join_endpoint = gossip.join_advertise or _without_wildcard(gossip.join_listen, external, prefer_known=True)

    def loopback_warning(self) -> str:
        """Return a warning if the node uses a loopback address that no admin has chosen, and otherwise an empty string."""
        if not self.is_automatic or not is_loopback(self.endpoint):
            return ""
        return (
            f"this node uses {self.endpoint}, which other hosts cannot reach, because it could not choose an address for gossip.listen "
            f"({self._gossip.listen}). Give the host an address, or set gossip.listen or gossip.advertise and restart the agent"
        )

    def token_warning(self) -> str:
        """Return a warning if another host could not use a new token, unless an admin has chosen the token's address."""
        if not self._is_join_automatic:
            return ""
        listen = self._gossip.join_listen
        ip = ip_of(self.join_endpoint)
        if ip is not None and not listens_on(listen, ip):
            return (
                f"no host can join at {self.join_endpoint}, because gossip.join_listen ({listen}) accepts only IPv4. "
                f"Set it to {own_addresses.on_all_addresses(listen)} and restart the agent"
            )
        return self.loopback_warning()


def _without_wildcard(listen: str, known: str | None, *, prefer_known: bool) -> str:
    """Return `listen` with a wildcard replaced by an address of this host, or else by the host of the endpoint `known`."""
    if not is_wildcard(listen):
        return listen
    candidates = [address.ip for address in own_addresses.external_addresses(listen)]
    known_ip = ip_of(known) if known else None
    if prefer_known and known_ip is not None and known_ip in candidates:
        return with_host(known_ip, listen)
    if routed := own_addresses.routed_address():
        return with_host(routed, listen)
    if len(candidates) == 1:
        return with_host(candidates[0], listen)
    return f"tcp://{host_of(known or _LOOPBACK)}:{listen.rpartition(':')[2]}"
