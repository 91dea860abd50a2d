"""The connections and names that are stored in nvme-cli's files (libnvme's doc/config-schema.json). No key is part of a result."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

import msgspec

from apply.cells.connections import NVME_CONFIG
from apply.host.identity.path_identity import nvme_identity
from apply.host.kernel.files import read_bytes_or_empty, read_or_empty
from apply.host.path_facts import NvmeAddress

HOST_NQN_FILE, HOST_ID_FILE = "/etc/nvme/hostnqn", "/etc/nvme/hostid"
FABRICS_CONF = "/etc/nvme/nvme-fabrics.conf"
"""In nvme-cli 3, this file and its drop-ins replace config.json and discovery.conf (nvme-fabrics.conf(5))."""
_DEFAULT_SERVICE = "4420"
_NQN_OF_UUID = "nqn.2014-08.org.nvmexpress:uuid:"


class StoredHost(NamedTuple):
    """The names with which a host connects, and whether it has a key for all subsystems."""

    nqn: str
    id: str
    has_key: bool = False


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
    address: NvmeAddress
    """As written, without a default port."""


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
    for host in _hosts(root):
        for subsystem in host.subsystems:
            for port in subsystem.ports:
                service = port.trsvcid or ("" if port.transport == "fc" else _DEFAULT_SERVICE)
                path = nvme_identity(NvmeAddress(port.transport, port.traddr, service, port.host_traddr)).text()
                switches: Mapping[str, bool] = {"tls": port.tls, "hdr-digest": port.hdr_digest, "data-digest": port.data_digest}
                flags = tuple(name for name, is_set in switches.items() if is_set)
                has_key = len(port.dhchap_key) + len(host.dhchap_key) > 0
                address = NvmeAddress(port.transport, port.traddr, port.trsvcid, port.host_traddr)
                yield StoredController(
                    path, subsystem.nqn, port.host_iface, host.hostnqn, host.hostid, has_key, flags, subsystem.application, address
                )


def stored_hosts(root: Path) -> list[StoredHost]:
    """Return the hosts in config.json, or in the files that replace it. This call blocks."""
    if files := fabrics_files(root):
        return [_fabrics_host(root, file) for file in files]
    return [StoredHost(host.hostnqn, host.hostid, len(host.dhchap_key) > 0) for host in _hosts(root) if host.hostnqn]


def fabrics_files(root: Path) -> list[Path]:
    """Return those of `FABRICS_CONF` and its drop-ins that exist. This call blocks."""
    main = root / FABRICS_CONF.lstrip("/")
    return [file for file in (main, *sorted(main.parent.glob(f"{main.name}.d/*.conf"))) if file.is_file()]


def _fabrics_host(root: Path, file: Path) -> StoredHost:
    """Return the host of all connections in a file. A key anywhere in the file counts for all of them."""
    values = dict(re.findall(r"(?m)^[ \t]*([\w-]+)[ \t]*=[ \t]*(\S+)", read_or_empty(file)))
    return StoredHost(values.get("hostnqn") or default_host(root).nqn, values.get("hostid", ""), "kxchap-secret" in values)


def default_host(root: Path) -> StoredHost:
    """Return the names that nvme-cli uses without options (`nvme_host_get_ids` in libnvme 1.13). This call blocks.

    A name is empty if it depends on the firmware's UUID.
    """
    hosts = [] if fabrics_files(root) else stored_hosts(root)
    first = next(iter(hosts), StoredHost("", ""))
    nqn, host_id = (read_or_empty(root / file.lstrip("/")).partition("\n")[0] for file in (HOST_NQN_FILE, HOST_ID_FILE))
    nqn = first.nqn or nqn
    host_id = first.id or host_id or nqn.partition("uuid:")[2]
    return StoredHost(nqn or (_NQN_OF_UUID + host_id if host_id else ""), host_id)


def _hosts(root: Path) -> list[_Host]:
    try:
        return msgspec.json.decode(read_bytes_or_empty(root / NVME_CONFIG.lstrip("/")), type=list[_Host])
    except (msgspec.MsgspecError, RecursionError, UnicodeError):
        return []
