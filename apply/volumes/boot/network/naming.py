"""What udev does to network hardware before any manager starts: it gives the name, can set the MTU (systemd.link(5)), and can keep a
manager away.

udev cannot be asked, because its test applies the settings. Its record shows what it did when the hardware appeared.
"""

import re
from fnmatch import fnmatchcase
from pathlib import Path

from apply.volumes.boot.network.files import first_with, last, mentioning, merged, text_of, with_contents
from apply.volumes.boot.network.networkd import DIRECTORIES, is_match, mtu_bytes
from apply.volumes.boot.network.plan import NetworkHost, NotSetUp
from apply.volumes.boot.network.running import HARDWARE, Link
from apply.volumes.boot.systemd_syntax import Section, sections_of

_RULES = "etc/udev/rules.d"
_STANDARD_NAMES = ("ID_NET_NAME_ONBOARD", "ID_NET_NAME_SLOT", "ID_NET_NAME_PATH", "ID_NET_NAME_MAC")
_INTERFACE_NAME = re.compile(r"[\w.-]{1,15}")
_SETTING_RULE = r'^(?=[^#\n]*(?:=="net"|NM_UNMANAGED|ID_NET_))[^#\n]*\b(?:ENV|ATTR)\{[^}]*\}[:+]?="[^\n]*'
"""A rule that sets a property or an attribute of network interfaces."""
_KERNEL_NAME = re.compile(r"(eth|ib|vec)\d+")


def naming_files(root: Path) -> list[Path]:
    """Return the admin's files that can name an interface."""
    links = [path for path in with_contents(root, *DIRECTORIES[:2]) if ".link" in path.name + path.parent.name]
    rules = [path for path in with_contents(root, _RULES) if first_with([path], r'^[^#\n]*\bNAME:?="')]
    return links + rules


def setting_rules(root: Path) -> list[Path]:
    """Return the admin's files of rules that give interfaces a property or an attribute, such as `NM_UNMANAGED` or the MTU."""
    return [path for path in with_contents(root, _RULES) if first_with([path], _SETTING_RULE)]


def rule_doubt(host: NetworkHost, link: Link) -> str:
    """Return the doubt if a rule that is newer than a link may apply to it, or an empty string."""
    rules = [file for file in setting_rules(host.root) if _rules_may_apply(file, link)] if link.udev.properties else []
    changed = host.changed_since(rules, link.udev.appeared)
    return f"{changed} may set up {link.name} differently at the next boot" if changed else ""


def _rules_may_apply(file: Path, link: Link) -> bool:
    """Return whether a file has a setting that is not limited to other interfaces by their kernel's name."""
    if link.kind == HARDWARE and not _KERNEL_NAME.fullmatch(link.name):
        return True
    for rule in re.findall(_SETTING_RULE, text_of(file), re.MULTILINE):
        names = re.search(r'\bKERNEL=="([^"]*)"', rule)
        if names is None or any(fnmatchcase(link.name, pattern) for pattern in names[1].split("|")):
            return True
    return False


def naming_evidence(host: NetworkHost) -> list[Path]:
    """Return the paths that must be unchanged for the last boot to vouch for the names. A directory shows that a file was removed."""
    has_own_names = any(link.kind == HARDWARE and _has_own_name(link) for link in host.links.values())
    return with_contents(host.root, _RULES, *DIRECTORIES[:2]) if has_own_names else naming_files(host.root) + setting_rules(host.root)


def lost_name(host: NetworkHost, link: Link) -> NotSetUp | None:
    """Return the obstacle if the file that has named the hardware is gone."""
    file = _link_file(host, link)
    if file is None or file.exists() or _has_standard_name(link):
        return None
    return NotSetUp("renamed", f"{host.name_of(file)}, by which udev has named {link.name}, is gone", "Restore that file")


def naming_doubt(host: NetworkHost, link: Link) -> str:
    """Return why the hardware may have another name after the boot, or an empty string."""
    if not link.udev.properties:
        return ""
    files = naming_files(host.root)
    if changed := host.changed_since((file for file in files if _may_apply(file, link)), link.udev.appeared):
        new_name = last(_section(host.root / changed.lstrip("/"), "Link"), "Name")
        if _INTERFACE_NAME.fullmatch(new_name) and new_name != link.name:
            return f"{changed} may rename {link.name} to {new_name}"
        return f"{changed} has changed since udev named {link.name}"
    return f"no file of udev gives {link.name} its name" if _has_own_name(link) and not mentioning(files, link.name) else ""


def pending_name(host: NetworkHost, link: Link) -> str:
    """Return the other name that a .link file, which udev has not applied yet, may give to hardware at the next boot, if any."""
    if link.kind != HARDWARE or not link.udev.properties:
        return ""
    for file in naming_files(host.root):
        name = last(_section(file, "Link"), "Name") if file.suffix == ".link" else ""
        is_other_name = _INTERFACE_NAME.fullmatch(name) and name != link.name
        if is_other_name and _may_apply(file, link) and host.changed_since([file], link.udev.appeared):
            return name
    return ""


def _may_apply(file: Path, link: Link) -> bool:
    """Return whether a file can affect the name of a link. Only a .link file shows that it is about other hardware."""
    is_applied = file.name == Path(link.udev.properties.get("ID_NET_LINK_FILE", "")).name
    conditions = _section(file, "Match") if file.suffix == ".link" else {}
    if is_applied or not conditions or file.with_suffix(".link.d").exists() or last(_section(file, "Link"), "Name") == link.name:
        return True
    is_renamed = not _KERNEL_NAME.fullmatch(link.name)
    return is_match(conditions, link, original_names=() if is_renamed else (link.name,)) is not False


def _section(file: Path, name: str) -> Section:
    try:
        return merged(sections_of(text_of(file)), name)
    except ValueError:
        return {}


def _has_standard_name(link: Link) -> bool:
    return link.name in (link.udev.properties.get(key) for key in _STANDARD_NAMES)


def _has_own_name(link: Link) -> bool:
    return not _has_standard_name(link) and not _KERNEL_NAME.fullmatch(link.name)


def mtu_from_udev(host: NetworkHost, link: Link) -> int | None:
    """Return the MTU that the hardware's .link file sets."""
    file = _link_file(host, link)
    return mtu_bytes(last(_section(file, "Link"), "MTUBytes")) if file else None


def _link_file(host: NetworkHost, link: Link) -> Path | None:
    """Return the file that udev has applied, unless it was generated."""
    name = link.udev.properties.get("ID_NET_LINK_FILE", "")
    return host.root / name.lstrip("/") if name and not name.startswith("/run/") else None
