"""The layer of the names by which an NVMe subsystem knows the host. All calls block."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from agent.features.audit.layers.model import Layer, fails, returns, unreadable
from apply.cells.audit.layers import Kind, Verdict
from apply.cells.connections import NVME_CONFIG
from apply.host.kernel.nvme_connections import FabricController
from apply.host.nvme_boot_file import NVME_BOOT_FILE
from apply.host.nvme_config import HOST_ID_FILE, HOST_NQN_FILE, StoredHost, default_host, stored_hosts
from apply.multipathd.topology import sanitize
from apply.volumes.boot.nvme_connectors import DISCOVERY_CONF, Entry, NvmeCli
from store.codes.audit.boot import INITIATOR_NAME_CHANGED


def host_nqn_layers(root: Path, controller: FabricController, entry: Entry | None, cli: NvmeCli, own_host_cure: str) -> Iterator[Layer]:
    """Yield the layer of the host NQN and the host ID, unless only the firmware's UUID determines them.

    `own_host_cure` is the result of `cure_for_own_host`.
    """
    running = StoredHost(controller.host_nqn, controller.host_id)
    if running.nqn and (reason := _unreadable_file(root, cli)):
        yield Layer(Kind.HOST_NQN, sanitize(running.nqn), unreadable(reason, code=INITIATOR_NAME_CHANGED))
        return
    default = default_host(root)
    expected = StoredHost(entry.host_nqn or default.nqn, entry.host_id or default.id) if entry is not None else default
    if not running.nqn or not expected.nqn:
        return
    verdict = returns("the next boot uses the same host NQN and host ID", INITIATOR_NAME_CHANGED)
    has_default_names = entry is not None and entry.place in (DISCOVERY_CONF, NVME_BOOT_FILE)
    is_configured = any(host.nqn == running.nqn for host in stored_hosts(root)) and not has_default_names
    if expected.nqn != running.nqn and not is_configured:
        verdict = _other_name("other-host-nqn", "host NQN", running.nqn, expected.nqn, HOST_NQN_FILE, cli, own_host_cure)
    elif expected.nqn == running.nqn and running.id and expected.id and expected.id.lower() != running.id.lower():
        verdict = _other_name("other-host-id", "host ID", running.id, expected.id, HOST_ID_FILE, cli, own_host_cure)
    yield Layer(Kind.HOST_NQN, sanitize(running.nqn), verdict)


def _unreadable_file(root: Path, cli: NvmeCli) -> str:
    """Return the reason if a file that decides the names exists but cannot be read, because it would then count as empty."""
    for file in (HOST_NQN_FILE, HOST_ID_FILE, cli.config):
        try:
            (root / file.lstrip("/")).read_bytes()
        except FileNotFoundError:
            continue
        except OSError as error:
            return f"{file} cannot be read: {error.strerror}"
    return ""


def cure_for_own_host(root: Path, controller: FabricController, controllers: Sequence[FabricController], cli: NvmeCli) -> str:
    """Return how to store a controller whose names are neither the default ones nor those of all controllers, or else "".

    discovery.conf cannot set names, and a change of the default names would take the other controllers away.
    """
    default, own = default_host(root), (controller.host_nqn, controller.host_id.lower())
    is_default = own[0] == default.nqn and default.id.lower() in ("", own[1])
    if is_default or not default.nqn or all((other.host_nqn, other.host_id.lower()) == own for other in controllers):
        return ""
    if cli.is_version_3:
        key = ", and its key as `kxchap-secret`" if controller.has_key else ""
        return (
            f"Other controllers use other names, so leave {HOST_NQN_FILE} and {HOST_ID_FILE} as they are. Put its subsystems into a file "
            f"in {cli.config}.d, whose section [Host] has the `hostnqn` {sanitize(controller.host_nqn)}, "
            f"the `hostid` {sanitize(controller.host_id)}{key}"
        )
    key = ", its key as `dhchap_key`" if controller.has_key else ""
    return (
        f"Other controllers use other names, so leave {HOST_NQN_FILE} and {HOST_ID_FILE} as they are. Add a host to {NVME_CONFIG} "
        f"with the `hostnqn` {sanitize(controller.host_nqn)}, the `hostid` {sanitize(controller.host_id)}{key}, and its subsystems with "
        "their ports. The first host of that file applies to all other connections, so it must have the names from those two files"
    )


def _other_name(fault: str, noun: str, running: str, expected: str, file: str, cli: NvmeCli, own_host_cure: str) -> Verdict:
    problem = f"controllers use the {noun} {sanitize(running)}, but the next boot uses {sanitize(expected)}"
    cure = (
        f"If the new {noun} is intended, allow it on the array before you reboot. Otherwise, put the present one into {file}, "
        f"and into {cli.config} if that file has a host, because its first host takes precedence"
    )
    return fails(fault, problem, own_host_cure or cure, INITIATOR_NAME_CHANGED)
