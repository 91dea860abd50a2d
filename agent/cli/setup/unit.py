"""The systemd unit for an installation from a wheel or the standalone archive, which cannot install one itself."""

import os
import re
import sys
from pathlib import Path

from agent.base.standalone import Standalone, standalone_kind
from agent.cli.base import CliUsageError

INSTALL_COMMAND = "pathmesh init --print-unit > /etc/systemd/system/pathmesh.service"
NEEDS_ARCHIVE = "The single file cannot run as a service. Install the archive pathmesh-linux-x86_64.tar.gz instead"
UNIT_DIRECTORIES = (Path("/etc/systemd/system"), Path("/usr/lib/systemd/system"), Path("/usr/local/lib/systemd/system"))
_TEMPLATE = Path(__file__).parents[3] / "packaging/pathmesh.service"


def is_unit_installed() -> bool:
    return any((directory / "pathmesh.service").exists() for directory in UNIT_DIRECTORIES)


def own_program() -> Path:
    """Return the path of the running program. Raises `CliUsageError` if systemd could not run it."""
    kind = standalone_kind()
    if kind is Standalone.FILE:
        raise CliUsageError(f"there is no unit for this program. {NEEDS_ARCHIVE}")
    program = Path(sys.argv[0]).resolve()
    if not os.access(program, os.X_OK) or re.search(r"""[\\"'$\n]""", str(program)):
        advice = "Unpack the archive in /opt" if kind else "Install Pathmesh in /opt/pathmesh"
        raise CliUsageError(f"systemd cannot run {program}. {advice}, and run the installed program")
    return program


def unit_text(program: Path) -> str:
    """Return the unit that runs this program."""
    word = str(program).replace("%", "%%")
    if " " in word:
        word = f'"{word}"'
    return _TEMPLATE.read_text().replace("=/opt/pathmesh/bin/pathmesh ", f"={word} ")
