"""The search for the names of maps in the settings of other programs. All calls block.

Such a program may show no use of the map now, and still needs the name at its next start. The files contain passwords, so only the file
and the device leave this module.
"""

import posixpath
import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

from apply.host.kernel.files import KernelFiles
from apply.volumes.names.mdadm_conf import listed_devices, read_mdadm_conf
from apply.volumes.names.model import ClusterTool
from apply.volumes.pacemaker import CIB, SBD_FILES, cib_parameters, sbd_settings

NAMED_DEVICE = re.compile(r"/dev/(?:mapper/|disk/by-id/dm-name-)[\w.:+@=-]+")
_LINK = re.compile(r"/dev/[\w.+-]+/[\w.:+@=/-]+")
"""Any path in /dev except a kernel name such as /dev/sdb, which in these files may be of another host or of an earlier boot."""
_REMARKS = ("description", "comment")
"""The parameters of a Pacemaker resource that have no effect."""
_HASH_COMMENT = re.compile("#.*")
_DRBD_INCLUDE = re.compile(r'\binclude\s+"([^"\0]+)"')
_LIO_DEVICE = re.compile(r'"dev"\s*:\s*"([^"]*)"')
_XML_COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)


class WrittenName(NamedTuple):
    """A path in /dev, and the description of the file that contains it."""

    path: str
    file: str
    tool: ClusterTool | None


class _Settings(NamedTuple):
    patterns: tuple[str, ...]
    read: Callable[[KernelFiles, str], str]
    """Returns the text of one file that has an effect."""
    tool: ClusterTool | None = None
    title: str = ""
    """The description to use instead of the file's path."""


def _pacemaker(files: KernelFiles, _: str) -> str:
    return " ".join(value for name, value in cib_parameters(files) if name not in _REMARKS)


def _drbd(files: KernelFiles, file: str) -> str:
    return _HASH_COMMENT.sub("", files.text(file))


def _lio(files: KernelFiles, file: str) -> str:
    return " ".join(_LIO_DEVICE.findall(files.text(file)))


def _libvirt_pool(files: KernelFiles, file: str) -> str:
    return _XML_COMMENT.sub("", files.text(file))


def _drbd_includes(files: KernelFiles) -> Iterator[str]:
    for file in ("etc/drbd.conf", *files.matching("etc/drbd.d/*.res")):
        for pattern in _DRBD_INCLUDE.findall(_drbd(files, file)):
            yield posixpath.normpath(posixpath.join("/", posixpath.dirname(file), pattern)).lstrip("/")


def written_links(files: KernelFiles) -> list[WrittenName]:
    """Return the devices that the programs need, also by links that outlast a rename. A wildcard of mdadm needs no particular device."""
    of_mdadm = [WrittenName(path, line.file, None) for line in read_mdadm_conf(files) for path in listed_devices(line)]
    return [*written_names(files, _LINK), *(name for name in of_mdadm if _LINK.fullmatch(name.path))]


def written_names(files: KernelFiles, device: re.Pattern[str] = NAMED_DEVICE) -> list[WrittenName]:
    """Return the names in all known files except mdadm's. `files` records those that cannot be read."""
    programs = (
        _Settings((CIB,), _pacemaker, ClusterTool.PACEMAKER, "Pacemaker's configuration"),
        _Settings(SBD_FILES, sbd_settings, ClusterTool.SBD),
        _Settings(("etc/drbd.conf", "etc/drbd.d/*.res", *_drbd_includes(files)), _drbd),
        _Settings(("etc/rtslib-fb-target/saveconfig.json", "etc/target/saveconfig.json"), _lio),
        _Settings(("etc/libvirt/storage/*.xml",), _libvirt_pool),
    )
    names = []
    for settings in programs:
        for file in sorted({file for pattern in settings.patterns for file in files.matching(pattern)}):
            paths = device.findall(settings.read(files, file))
            names += [WrittenName(path, settings.title or f"/{file}", settings.tool) for path in paths]
    return names
