"""The rule for mdadm's lists of devices: a rename must neither exclude a member of an md array, nor admit an excluded one.

The lists have wildcards, so the verdict depends on the new name. A running array keeps its members, and the loss would show only at the
next boot. The node that renames and the node that answers a dry run both use `md_obstacle`, which does no I/O.
"""

from collections.abc import Iterable, Iterator, Sequence

from apply.cells.map_names import NAME_PREFIXES, MdListing
from apply.multipathd.topology import sanitize
from apply.volumes.names.filters import next_device_name, uuid_link
from apply.volumes.names.mdadm_conf import ConfLine, listed_devices, matching_pattern, scanned_patterns
from apply.volumes.names.model import Blocker, Rename
from apply.volumes.names.users import STABLE_LINK, NameUsers
from store.shell import in_sentence

_APPLY = "If the initramfs has a copy of the file, update it. Then run `pathmesh apply --now` <place:on that node>"


def md_obstacle(rename: Rename, listings: Iterable[MdListing]) -> Blocker | None:
    """Return why mdadm's files forbid a rename, or None."""
    for listing in listings:
        paths = _named_paths(listing.name)
        if rename.is_removal:  # a wildcard does not mean that mdadm needs this map
            before = next((pattern for pattern in listing.patterns if pattern in paths), "")
            after = ""
        else:
            before = matching_pattern(listing.patterns, paths)
            after = matching_pattern(listing.patterns, _named_paths(next_device_name(rename, listing.name, listing.partition)))
        if before and not after:
            step = f"Add {uuid_link(rename.wwid, listing.partition)} to the devices in that line of {in_sentence(listing.file)}. {_APPLY}"
            return Blocker(f"the md array finds its member {listing.name} only as {before} in {listing.file}", step)
        if after and not before:
            step = f"Narrow that pattern. If this host is meant to assemble the array, add {uuid_link(rename.wwid, listing.partition)}"
            return Blocker(
                f"the host would then assemble an md array from {listing.name}, which would match {after} in {listing.file}",
                f"{step}. {_APPLY}",
            )
    return None


def md_listings(users: NameUsers, wwid: str, name: str) -> list[MdListing]:
    """Return the lists that accept or exclude a LUN's array members by their names alone. `name` is the map's. This call blocks."""
    if not users.mdadm_conf:
        return []
    devices = users.devices_of(wwid)
    if not devices:  # a LUN without a map may be a member, and gets its map at any moment
        absent = [MdListing(name), MdListing(f"{name}-part1", 1)]
        return [item for device in absent for item in _listings(users.mdadm_conf, device, [uuid_link(wwid, device.partition)], False)]
    listings: list[MdListing] = []
    for device in devices:
        is_assembled = any(holder.startswith("md") for holder in device.holders)
        is_member = is_assembled or users.udev_properties(device).get("ID_FS_TYPE", "").endswith("_raid_member")
        fixed = [link for link in users.links(device) if STABLE_LINK.match(link) or not link.endswith(device.name)]
        member = MdListing(sanitize(device.name), users.partition_number(device))
        found = _listings(users.mdadm_conf, member, [uuid_link(wwid, member.partition), *fixed], is_member)
        # udev does not notice an array that another host has created, so a name without wildcards always counts.
        listings += [item for item in found if is_member or not {*item.patterns}.isdisjoint(_named_paths(device.name))]
    return listings


def _listings(conf: Sequence[ConfLine], device: MdListing, fixed: Sequence[str], is_member: bool) -> Iterator[MdListing]:
    """Yield the device with each list that concerns it, unless that list has one of its `fixed` paths."""
    paths = _named_paths(device.name)
    lists = []
    if scanned := scanned_patterns(conf):
        lines = [line for line in conf if line.keyword == "DEV"]
        matching = [line for line in lines if matching_pattern(line.words, paths)]
        if matching or is_member:
            lists.append(((matching or lines)[0].file, scanned))
    for line in conf:
        if line.keyword == "ARR" and matching_pattern(listed_devices(line), paths):
            lists.append((line.file, listed_devices(line)))
    for file, patterns in lists:
        if not matching_pattern(patterns, fixed):
            by_name = [sanitize(pattern) for pattern in patterns if pattern.startswith("/dev/") and not STABLE_LINK.match(pattern)]
            yield MdListing(device.name, device.partition, sanitize(file), by_name)


def _named_paths(name: str) -> list[str]:
    return [prefix + name for prefix in NAME_PREFIXES]
