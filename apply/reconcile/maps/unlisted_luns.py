"""The notes on how `find_multipaths` affects the LUNs that are not in the allow-list. This module does no I/O."""

from collections.abc import Iterator

from apply.files.find_multipaths import FindMultipaths
from apply.files.render import FIND_MULTIPATHS
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.desired import DesiredState, abbreviate_names
from store.codes.finding import Finding
from store.codes.host import FIND_MULTIPATHS_HOST, FIND_MULTIPATHS_PINNED
from store.document import keys_not_in
from store.shell import shell_command


def find_multipaths_notes(desired: DesiredState, live: DaemonSnapshot) -> Iterator[Finding]:
    """Yield a note if the host's own value applies, or if `strict` withholds maps that the host's value would create.

    Every new LUN is in that state until it is added. If something uses one of its paths, `path-used-directly` is the warning.
    """
    choice = desired.find_multipaths
    if desired.empty:
        return
    if choice.host_decides:
        origin = f"`find_multipaths {shell_command(choice.host_value)}` from {choice.source}" if choice.source else "multipathd's default"
        effect = ", so LUNs that are not configured also get maps" if choice.maps_every_lun else ""
        yield Finding(FIND_MULTIPATHS_HOST, f"Pathmesh does not set find_multipaths on this host: {origin} applies{effect}")
    elif _is_unconfirmed(choice) and live.config.merged("defaults").get(FIND_MULTIPATHS) == "strict":
        without_map = keys_not_in(keys_not_in(live.lun_paths, live.maps), desired.allow_list)
        unwanted = desired.retired | desired.retiring
        if withheld := [wwid for wwid in without_map if wwid not in unwanted and len(live.lun_paths[wwid].hcil) > 1]:
            yield _withheld_note(choice, withheld)


def _is_unconfirmed(choice: FindMultipaths) -> bool:
    """Return whether `strict` replaces a value that would create more maps, and the node's setting does not ask for that."""
    return choice.host_value not in ("", "strict") and not (choice.pinned and choice.explicit)


def _withheld_note(choice: FindMultipaths, wwids: list[str]) -> Finding:
    message = (
        f"no map for {abbreviate_names(wwids)}, because Pathmesh's `find_multipaths strict` "
        f"takes precedence over `find_multipaths {shell_command(choice.host_value)}` in {choice.source}"
    )
    overrides_hint = (
        "Remove `find_multipaths` from the overrides (see `pathmesh overrides show`). To keep `strict` on this node, set "
        'multipath.find_multipaths = "strict" there and restart its agent'
    )
    return Finding(FIND_MULTIPATHS_PINNED, message, overrides_hint if choice.in_overrides else "")
