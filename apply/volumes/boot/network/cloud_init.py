"""The network files that cloud-init may write again at the next boot, according to its own files. cloud-init is never run.

Its local stage writes them for a new instance, if the datasource asks for that at each boot, and if it finds no datasource before the
network is up (`apply_network_config` in its stages.py). Its settings can contain secrets, so no text of theirs leaves this module.
"""

import re
from collections.abc import Collection, Iterable
from pathlib import Path

from apply.cells.audit.boot import Start
from apply.host.network.interfaces import LocalAddress
from apply.volumes.boot.iscsi_settings import NO_CLOUD_NETWORK_OPTIONS
from apply.volumes.boot.network.files import entries_of, first_with, mentioning, text_of
from apply.volumes.boot.network.plan import NetworkHost, Plan

_SETTINGS = "/etc/cloud"
_SWITCHES = ("etc/cloud/cloud-init.disabled", "var/lib/cloud/data/upgraded-network")
"""Each of these files keeps cloud-init from writing any network file."""
_OWN_NAME = re.compile(r"50-cloud-init(\.yaml|\.cfg)?|10-cloud-init-.*\.(network|netdev)|cloud-init-.*\.nmconnection")
"""The files of the renderers for netplan, ifupdown, systemd-networkd and NetworkManager."""
_USUAL_NAME = re.compile(r"interfaces|(ifcfg|ifroute|route6?)-.*")
"""The files that only a header shows to be cloud-init's, mostly those of its renderer for sysconfig."""
_HEADER = r"^# (Created by cloud-init|This file is generated from information provided by)"
_NAME_PATTERN = r"^\s*[Nn]ame\s*[:=].*[*?\[]"
_NETWORK_SECTION = re.compile(r"""^["']?network["']?[ \t]*:(.*(?:\n(?:[ \t].*)?)*)""", re.MULTILINE)
_CONFIG = re.compile(r"""(?<![\w-])config["']?[ \t]*:[ \t]*["']?(\w*)""")
_FOR_NEW_INSTANCES = re.compile(r"DataSource(ConfigDrive|MAAS|NoCloud|OpenStack)")
"""The datasources that recognize their instance before the network is up, and by default configure it only once."""


def rewritten_links(
    host: NetworkHost, plans: Iterable[Plan], kernel_options: Collection[str], in_use: Collection[LocalAddress]
) -> set[str]:
    """Return the links that cloud-init may define otherwise than the files do now. Raises OSError. This call blocks."""
    if not _is_enabled(host, kernel_options):
        return set()
    drop_ins = [file for file in entries_of(host.root / "etc/cloud/cloud.cfg.d") if file.suffix == ".cfg"]
    settings = [host.root / "etc/cloud/cloud.cfg", *drop_ins]
    if _disables_network(settings):
        return set()
    written = [file for plan in plans for file in plan.files if _is_written_by_cloud_init(file)]
    if not host.last_boot.changed([_SETTINGS]):
        # It writes the same again, so only an edit is lost.
        is_unedited = bool(written) and not host.changed_since(written, host.last_boot.seconds)
        if is_unedited or _has_left_network_alone(host.root):
            return set()
    sources = [*written, *(file for file in settings if _network_section(file))]
    if first_with(written, _NAME_PATTERN):
        return set(host.links)
    rewritten = set()
    for name, link in host.links.items():
        has_own_file = any(file.name.endswith(f"-{name}") for file in written)
        addresses = [str(local.address.ip) for local in in_use if local.interface == name]
        if has_own_file or any(mentioning(sources, value) for value in (name, *link.details.macs, *addresses)):
            rewritten.add(name)
    return rewritten


def _is_enabled(host: NetworkHost, kernel_options: Collection[str]) -> bool:
    if not (host.root / _SETTINGS.lstrip("/")).is_dir() or any((host.root / name).exists() for name in _SWITCHES):
        return False
    if any(option in kernel_options for option in NO_CLOUD_NETWORK_OPTIONS):
        return False
    # A generator enables the target, and the service is linked to it.
    return host.units.service("cloud-init-local.service").start is Start.ENABLED and not host.units.is_masked("cloud-init.target")


def _disables_network(settings: Iterable[Path]) -> bool:
    """Return whether the last file that sets `config` in the section `network` sets it to `disabled`."""
    values = [value for file in settings for value in _CONFIG.findall(_network_section(file))]
    return values[-1:] == ["disabled"]


def _network_section(file: Path) -> str:
    return "\n".join(_NETWORK_SECTION.findall(re.sub(r"(?m)(^|[ \t])#.*", "", text_of(file))))


def _is_written_by_cloud_init(file: Path) -> bool:
    if _USUAL_NAME.fullmatch(file.name):
        return first_with([file], _HEADER) is not None
    return _OWN_NAME.fullmatch(file.name) is not None


def _has_left_network_alone(root: Path) -> bool:
    """Return whether the last boot has shown that cloud-init finds no datasource, or does not configure a known instance again."""
    state = root / "run/cloud-init"
    if (state / "disabled").exists():
        return True
    has_written = (state / "sem/apply_network_config.once").exists()
    knows_instance = _FOR_NEW_INSTANCES.match(text_of(root / "var/lib/cloud/instance/datasource")) is not None
    return (state / "status.json").exists() and knows_instance and not has_written
