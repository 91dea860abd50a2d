"""The differences of the standalone builds, which contain their own Python."""

from enum import StrEnum
from pathlib import Path

KIND_FILE = Path(__file__).parents[2] / "standalone"
"""The file in which the build records its kind. No other installation has it."""
CERTIFICATE_FILES = (
    Path("/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"),  # RHEL, Fedora
    Path("/etc/pki/tls/certs/ca-bundle.crt"),
    Path("/etc/ssl/ca-bundle.pem"),  # SUSE
    Path("/etc/ssl/certs/ca-certificates.crt"),  # Debian, Ubuntu, Arch Linux
    Path("/etc/ssl/cert.pem"),
)


class Standalone(StrEnum):
    """The kinds of standalone build."""

    FILE = "file"  # unpacks itself into a temporary directory for each command
    ARCHIVE = "archive"


def standalone_kind() -> Standalone | None:
    """Return the kind of this build, or None if it runs on a Python of the host."""
    try:
        return Standalone(KIND_FILE.read_text().strip())
    except (OSError, ValueError):
        return None


def scratch_directory() -> Path | None:
    """Return a private directory that is removed however the command ends. Only the single file has one."""
    return KIND_FILE.with_name("scratch") if standalone_kind() is Standalone.FILE else None


def host_certificates() -> Path | None:
    """Return the file with the host's certificate authorities, if OpenSSL does not find it because it is not the host's own."""
    if standalone_kind() is None:
        return None
    return next((file for file in CERTIFICATE_FILES if file.is_file()), None)
