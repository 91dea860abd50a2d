"""The route that the kernel would choose among the planned ones."""

from collections.abc import Iterable, Iterator, Mapping

from apply.host.network.routes import MAIN_TABLE, Route
from apply.volumes.boot.network.plan import PlannedLink, PlannedRoute
from apply.volumes.boot.network.running import Flow

_ANY_INTERFACE = "some interface"


def planned_routes(flow: Flow, links: Mapping[str, PlannedLink]) -> list[tuple[Route, str]]:
    """Return the best routes for a flow, each with its doubt. There are several if only the managers' default metrics decide."""
    source = flow.source.address.ip
    tables = [
        rule.table
        for link in links.values()
        for rule in link.rules
        if (rule.source is None or source in rule.source) and (rule.destination is None or flow.peer in rule.destination)
    ]
    for table in (*tables, MAIN_TABLE):
        routes = [(name, route) for name, route in _routes_to_peer(flow, links) if route.table == table]
        if not routes:
            continue
        longest = max(route.destination.prefixlen for _, route in routes)
        routes = [(name, route) for name, route in routes if route.destination.prefixlen == longest]
        if all(route.metric is not None for _, route in routes):
            lowest = min(route.metric or 0 for _, route in routes)
            routes = [(name, route) for name, route in routes if route.metric == lowest]
        if len(routes) > 1 and table == MAIN_TABLE and flow.route is not None and flow.route.table != MAIN_TABLE:
            # A rule chooses the running route among these, and the boot would not add that rule.
            routes = [(name, route) for name, route in routes if name != flow.route.interface] or routes
        return [(Route(name, str(route.gateway or ""), table), route.doubt) for name, route in routes]
    return []


def rival_route(flow: Flow, links: Mapping[str, PlannedLink], elsewhere: Iterable[PlannedLink]) -> Route | None:
    """Return another route than the running one that the flow may take after a boot, if the routes `elsewhere` are added too."""
    possible = PlannedLink()
    for link in elsewhere:
        possible.add_routing_of(link)
    for route, _ in planned_routes(flow, {**links, _ANY_INTERFACE: possible}):
        has_same_way = flow.route is not None and route[:2] == flow.route[:2]
        has_same_gateway = flow.route is not None and route.interface == _ANY_INTERFACE and route.gateway == flow.route.gateway != ""
        if not has_same_way and not has_same_gateway:
            return route
    return None


def _routes_to_peer(flow: Flow, links: Mapping[str, PlannedLink]) -> Iterator[tuple[str, PlannedRoute]]:
    for name, link in links.items():
        if flow.is_bound and flow.route is not None and name != flow.route.interface:
            continue
        own = [flow.source.address] if name == flow.source.interface else []  # the address has a verdict of its own
        routes = [
            *(PlannedRoute(network) for network in dict.fromkeys(address.network for address in (*link.addresses, *own))),
            *link.routes,
        ]
        yield from ((name, route) for route in routes if flow.peer in route.destination)
