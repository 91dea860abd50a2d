"""The cell with the faults of a host's files, the values that accept a warning of `pathmesh audit`, and the kinds of fault."""

from agent.features.audit.model.check import Warn
from apply.cells.audit.files import FileFacts, FileFault
from apply.cells.audit.layers import LayerFacts, LayerGroup, Verdict
from apply.cells.audit.mounts import MountEntry, MountFacts

_FAULTS = [FileFault("key", "evidence", "Cure")]
FILE_FACTS = FileFacts(_FAULTS, _FAULTS, _FAULTS, ["cannot read a file"], "multipathd is not running")
OWNER_FACTS = FileFacts(owners={"/etc/fstab": "Ansible"})
WARNING = Warn("n2", "a path has failed", luns=["36001405a"], key="path-failed", broken=True)
PREFIX = Warn("n1", "another prefix", key="address 10.0.1.11", faults="other-prefix")
LOST_ADDRESS = PREFIX._replace(text="no address", faults="address-missing")
LAYER_FACTS = LayerFacts(
    [LayerGroup("address", ["10.0.1.11"])], [Verdict("does-not-return", "the fault", "the cure", faults="other-prefix")]
)
ROLE_FACTS = (
    FileFacts([FileFault("key", "evidence", "Run `pathmesh overrides show`", "first")]),
    LayerFacts([LayerGroup("map", ["a"])], [Verdict("does-not-return", "the fault", "Run `pathmesh status`", faults="a", role="first")]),
)
MOUNT_FACTS = MountFacts([MountEntry("/etc/fstab", "UUID=2", "/srv", source_fault="elsewhere", rival_sources=["UUID=1", "UUID=2"])])
