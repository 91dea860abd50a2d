"""The comparison of the sizes that the nodes see of one LUN, whether it has maps or is a namespace. This module does no I/O."""

from collections.abc import Collection, Mapping

from store.errors import format_precise_size

_MAX_LISTED = 4


def undersized(sizes: Mapping[str, int | None], resizing: Collection[str] = (), grown_from: Mapping[str, int] = {}) -> dict[str, int]:
    """Return the nodes that see a smaller size than other nodes, with that size.

    The size of a `resizing` node is no reference yet. A node on which the LUN has just grown counts with the size in `grown_from`.
    """
    known = {node: size for node, size in sizes.items() if size}
    largest = max((min(size, grown_from.get(node, size)) for node, size in known.items() if node not in resizing), default=0)
    return {node: size for node, size in known.items() if size < largest}


def describe_sizes(sizes: Mapping[str, int | None], behind: Collection[str]) -> str:
    """Return the sizes of the nodes that are `behind`, and the largest size with its nodes."""
    largest = max(size or 0 for size in sizes.values())
    ahead = sorted(node for node, size in sizes.items() if size == largest)[:_MAX_LISTED]
    smaller = [f"{format_precise_size(sizes[node] or 0)} on {node}" for node in sorted(behind)][:_MAX_LISTED]
    return f"{', '.join(smaller)}; {format_precise_size(largest)} on {', '.join(ahead)}"
