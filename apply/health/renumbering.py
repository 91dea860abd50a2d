"""The recognition of learned paths whose identities contain the number of a SCSI host, after the kernel has changed that number.

Such paths are SAS paths without a SAS address (see `without_host_number`). A baseline follows the present spelling before anything is
compared with it. That covers all of its sources: learning, acceptances, the memory of peers, and the records of earlier versions.

A few adapters have two SCSI hosts, so two paths of a LUN can differ in nothing but the number. A present path therefore replaces at most
one absent path, unless the kernel shows that its adapter has only one host.
"""

from collections.abc import Callable, Collection, Iterable, Mapping

from msgspec.structs import replace

from apply.health.baseline import Baseline
from apply.health.observation import MapView
from apply.host.identity.path_identity import SAS_DEVICE, without_host_number
from apply.host.path_facts import PathFacts


def follow_renumbering(baselines: Mapping[str, Baseline], maps: Mapping[str, MapView], facts: PathFacts) -> dict[str, Baseline]:
    """Return the baselines that have a present path under another host number, with the present spelling."""
    changed = {}
    for wwid, baseline in baselines.items():
        # This test keeps the cost of a poll low on all other hosts.
        if SAS_DEVICE not in "".join(baseline.identities + baseline.before) or wwid not in maps:
            continue
        if spellings := _spellings_of_map(baseline, maps[wwid], facts):
            changed[wwid] = _respelled(baseline, spellings)
    return changed


def new_spellings(
    known: Collection[str], present: Collection[str], has_only_host: Callable[[str], bool] = lambda _name: False
) -> dict[str, str]:
    """Return the present identity of each known path that was renumbered. Of several candidates, the earliest in `known` is chosen."""
    absent = [name for name in known if SAS_DEVICE in name and name not in present]
    spellings: dict[str, str] = {}
    for name in present if absent else ():
        former = [old for old in absent if old not in spellings and without_host_number(old) == without_host_number(name)]
        if former and has_only_host(name):
            spellings |= dict.fromkeys(former, name)
        elif former and name not in known:
            spellings[former[0]] = name
    return spellings


def _spellings_of_map(baseline: Baseline, mpath: MapView, facts: PathFacts) -> dict[str, str]:
    devices = {path.id: path.path.dev for path in mpath.paths}
    # A candidate may have worked beside the absent path, so it counts as known.
    known = dict.fromkeys((*baseline.identities, *baseline.before, *baseline.candidates))
    return new_spellings(known, devices, lambda name: facts.is_on_only_scsi_host(devices[name]))


def _respelled(baseline: Baseline, spellings: Mapping[str, str]) -> Baseline:
    def respell(names: Iterable[str]) -> tuple[str, ...]:
        return tuple(sorted({spellings.get(name, name) for name in names}))

    accepted = baseline.accepted
    return replace(
        baseline,
        identities=respell(baseline.identities),
        before=respell(baseline.before),
        accepted=accepted and replace(accepted, identities=respell(accepted.identities)),
        candidates={name: since for name, since in baseline.candidates.items() if name not in spellings},
        absent={name: hours for name, hours in baseline.absent.items() if name not in spellings},
        successors={name: respell(later) for name, later in baseline.successors.items() if name not in spellings},
    )
