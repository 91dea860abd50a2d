"""The reader of Pacemaker's configuration and of SBD's settings.

The configuration has passwords, so a caller publishes no value, only the name that it has looked for.
"""

import re

from apply.host.kernel.files import KernelFiles

CIB = "var/lib/pacemaker/cib/cib.xml"
"""The current configuration. The other files in its directory are former versions."""
SBD_FILES = ("etc/default/sbd", "etc/sysconfig/sbd")
_XML_COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)
_STATUS = re.compile(r"<status[\s>]")
_PARAMETER = re.compile(r"""<nvpair\b(?:[^>"']|"[^"]*"|'[^']*')*>""")
_ATTRIBUTE = re.compile(r"""([\w-]+)\s*=\s*("[^"]*"|'[^']*')""")
_SHELL_COMMENT = re.compile(r"(?:^|\s)#.*")


def cib_parameters(files: KernelFiles) -> list[tuple[str, str]]:
    """Return the name and the value of each parameter in the current configuration. This call blocks."""
    configuration = _STATUS.split(_XML_COMMENT.sub("", files.text(CIB)), maxsplit=1)[0]
    parameters = []
    for element in _PARAMETER.findall(configuration):
        attributes = {name: quoted[1:-1] for name, quoted in _ATTRIBUTE.findall(element)}
        parameters.append((attributes.get("name", ""), attributes.get("value", "")))
    return parameters


def sbd_settings(files: KernelFiles, file: str) -> str:
    """Return one of the `SBD_FILES` without its comments. Both SBD_DEVICE and SBD_OPTS can name devices. This call blocks."""
    return _SHELL_COMMENT.sub("", files.text(file))
