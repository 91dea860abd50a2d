"""The commands that connect a lost path again. Pathmesh only prints them. This module does no I/O.

A missing iSCSI record is created directly. A discovery would also write the records of other portals and targets.
"""

from apply.cells.connections import NVME_CONFIG, ConnectionSettings, Key
from apply.host.identity.path_identity import UNKNOWN_ENDPOINT, PathIdentity, parse_path_identity
from apply.host.identity.transports import Medium, is_in_session, is_nvme, medium_of
from store.shell import shell_command

_TIMEOUTS = ("ctrl-loss-tmo", "reconnect-delay", "keep-alive-tmo")
_FLAGS = ("tls", "hdr-digest", "data-digest", "duplicate-connect")
"""The only options that a peer's report can add to a command."""
_ISCSI_CAVEATS: dict[str, str] = {
    Key.NEEDED: "First add the CHAP credentials to the new record",
    Key.UNKNOWN: "If the target has CHAP credentials, first add them to the new record",
}
_NVME_CAVEATS: dict[str, str] = {
    Key.NEEDED: "The path needs a key, so add --dhchap-secret, and any key of the controller",
    Key.UNKNOWN: "If the array requires a key, add --dhchap-secret",
    Key.STORED: "nvme-cli 2.11 and later connect all missing paths in that file",
}


def connect_commands(settings: ConnectionSettings) -> list[str]:
    """Return the commands for one path in their order, or none if its settings are incomplete. The last one connects."""
    identity = parse_path_identity(settings.path)
    if is_in_session(settings.path) and identity.portal and settings.interface:
        return _iscsi_commands(identity, settings)
    if is_nvme(settings.path) and identity.transport and settings.nqn:
        return [_nvme_command(identity, settings)]
    return []


def connect_caveats(settings: ConnectionSettings) -> list[tuple[str, str]]:
    """Return the command that connects with what an admin must know about its key, or nothing if no key is involved."""
    text = (_ISCSI_CAVEATS if is_in_session(settings.path) else _NVME_CAVEATS).get(settings.key)
    return [(command, text) for command in connect_commands(settings)[-1:] if text]


def _iscsi_commands(identity: PathIdentity, settings: ConnectionSettings) -> list[str]:
    def iscsiadm(portal: str, *action: str) -> str:
        return shell_command("iscsiadm", "-m", "node", "-T", identity.target, "-p", portal, "-I", settings.interface, *action)

    login = iscsiadm(identity.portal, "--login")
    # Without the portal group, a new record would replace that of another interface.
    return [iscsiadm(f"{identity.portal},{identity.group}", "-o", "new"), login] if settings.lacks_record else [login]


def _nvme_command(identity: PathIdentity, settings: ConnectionSettings) -> str:
    if medium_of(settings.path) is Medium.FC:
        address, service = identity.target.removesuffix(":none"), ""
    else:
        address, _, service = identity.target.rpartition(":")
    values: dict[str, object] = {
        "transport": identity.transport,
        "traddr": address,
        "trsvcid": service,
        "nqn": settings.nqn,
        # An address that the kernel chose is not named, because the new controller would then count as another path.
        "host-traddr": "" if identity.initiator == UNKNOWN_ENDPOINT else identity.initiator,
        "host-iface": settings.interface,
        "hostnqn": settings.host_nqn,
        "hostid": settings.host_id,
        **{name: settings.timeouts.get(name, "") for name in _TIMEOUTS},
        "config": NVME_CONFIG if settings.key == Key.STORED else "",
    }
    options = [f"--{name}={value}" for name, value in values.items() if value != ""]
    return shell_command("nvme", "connect", *options, *(f"--{flag}" for flag in _FLAGS if flag in settings.flags))
