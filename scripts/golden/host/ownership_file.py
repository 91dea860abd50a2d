"""Golden files for the ownership file and a drop-in with its checksum. A node must recognize both after losing all other state."""

from msgspec.structs import replace

from agent.base.statedir.node_identity import NodeIdentity
from agent.base.statedir.watermark import Watermark
from apply.files.ownership_file import OwnershipRecord

HOST = "0123456789abcdef0123456789abcdef"
WRITTEN = OwnershipRecord(7, {"90-pathmesh.conf": "ab" * 32}, {"3600a": "vmpool-a", "3600b": "3600b"})
WRITTEN_FOR_CLUSTER = replace(WRITTEN, cluster="c1" * 16)
GUARD_WITH_MODE = Watermark(NodeIdentity("n1", bytes(16), "c1" * 16, "san"), epoch=3, mode="monitor")
