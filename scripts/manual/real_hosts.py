"""The parts of the manual that need a real host, and therefore run in guests or in a Debian root."""

from scripts.manual.pages import Excerpt

_INSTALL = "docs/getting-started/install.md"

# `./scripts/package --check` runs these.
INSTALL_PACKAGE = Excerpt(_INSTALL, end="## Install with pip")
INSTALL_PIP = Excerpt(_INSTALL, "## Install with pip", "## Run Pathmesh without Python")
REMOVE_PACKAGE = Excerpt(_INSTALL, "### Step 2: Remove the package", "#### If you installed with pip")
REMOVE_PIP = Excerpt(_INSTALL, "#### If you installed with pip", "### Step 3: Check the maps")
ANSIBLE = Excerpt("docs/how-to/nodes.md", "## Deploy with Ansible")

# `./scripts/package --standalone --check` runs these.
INSTALL_ARCHIVE = Excerpt(_INSTALL, "### Install the archive", "### Upgrade the archive")
UPGRADE_ARCHIVE = Excerpt(_INSTALL, "### Upgrade the archive", "### Remove the archive")
REMOVE_ARCHIVE = Excerpt(_INSTALL, "### Remove the archive", "## Uninstall and keep the maps")

# tests/host/test_boot.py runs this.
BOOT_FROM_SAN = Excerpt("docs/how-to/audit.md", "## Boot from SAN")

# tests/host/test_manual.py runs these.
ISCSI = Excerpt("docs/how-to/iscsi-and-lvm.md", "## Set up iSCSI", "## Set up shared LVM")
SHARED_LVM = Excerpt("docs/how-to/iscsi-and-lvm.md", "## Set up shared LVM", "## Storages")
UNINSTALL = Excerpt(_INSTALL, "## Uninstall and keep the maps")
PROXMOX = Excerpt("docs/how-to/proxmox.md")

ON_REAL_HOSTS = (
    INSTALL_PACKAGE,
    INSTALL_PIP,
    ANSIBLE,
    INSTALL_ARCHIVE,
    UPGRADE_ARCHIVE,
    REMOVE_ARCHIVE,
    BOOT_FROM_SAN,
    ISCSI,
    SHARED_LVM,
    UNINSTALL,
    PROXMOX,
)
"""`UNINSTALL` contains `REMOVE_PACKAGE` and `REMOVE_PIP`."""
