"""The connections that are stored in nvme-cli's config.json (libnvme's doc/config-schema.json). No key is part of a result."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

import msgspec

from apply.cells.connections import NVME_CONFIG
from apply.host.identity.path_identity import nvme_identity
from apply.host.kernel.files import read_bytes_or_empty
from apply.host.path_facts import NvmeAddress

_DEFAULT_SERVICE = "4420"


class StoredController(NamedTuple):
    """One entry. `path` is the identity of its controller, and `application` the program that has claimed its subsystem."""

    path: str
    nqn: str
    interface: str
    host_nqn: str
    host_id: str
    has_key: bool
    flags: tuple[str, ...]
    application: str


class _Port(msgspec.Struct):
    transport: str = ""
    traddr: str = ""
    trsvcid: str = ""
    host_traddr: str = ""
    host_iface: str = ""
    dhchap_key: msgspec.Raw = msgspec.Raw()
    tls: bool = False
    hdr_digest: bool = False
    data_digest: bool = False


class _Subsystem(msgspec.Struct):
    nqn: str = ""
    application: str = ""
    ports: list[_Port] = []


class _Host(msgspec.Struct):
    hostnqn: str = ""
    hostid: str = ""
    dhchap_key: msgspec.Raw = msgspec.Raw()
    subsystems: list[_Subsystem] = []


def stored_controllers(root: Path) -> Iterator[StoredController]:
    """Yield the entries of the host below `root`. A file that is missing or invalid has none. This call blocks."""
    try:
        hosts = msgspec.json.decode(read_bytes_or_empty(root / NVME_CONFIG.lstrip("/")), type=list[_Host])
    except (msgspec.MsgspecError, RecursionError, UnicodeError):
        return
    for host in hosts:
        for subsystem in host.subsystems:
            for port in subsystem.ports:
                service = port.trsvcid or ("" if port.transport == "fc" else _DEFAULT_SERVICE)
                path = nvme_identity(NvmeAddress(port.transport, port.traddr, service, port.host_traddr)).text()
                switches: Mapping[str, bool] = {"tls": port.tls, "hdr-digest": port.hdr_digest, "data-digest": port.data_digest}
                flags = tuple(name for name, is_set in switches.items() if is_set)
                has_key = len(port.dhchap_key) + len(host.dhchap_key) > 0
                yield StoredController(
                    path, subsystem.nqn, port.host_iface, host.hostnqn, host.hostid, has_key, flags, subsystem.application
                )
