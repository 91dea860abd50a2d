"""The size of the facts from which a dry run predicts the effect of LVM's filters."""

import msgspec

from agent.host.readers.map_names import _with_filters
from apply.cells.map_names import LvmFilters, MapNameFacts
from apply.volumes.names.systemd import SystemdState
from apply.volumes.names.users import NameUsers
from store.limits import limit
from tests.apply.volumes.names.rename_host import Host


def test_many_luns_fit_into_the_cell_and_known_physical_volumes_come_first(tmp_path):
    host = Host(tmp_path)
    wwids = [f"36002{number:0200}" for number in range(300)]
    for minor, wwid in enumerate(wwids, 2):
        host.add(minor, f"lun{minor}", f"mpath-{wwid}")
    host.write("run/udev/data/b254:301", "E:ID_FS_TYPE=LVM2_member")
    facts = _with_filters(MapNameFacts(), LvmFilters({"filter": ["a|lun|", "r|.*|"]}), NameUsers(tmp_path, SystemdState()))
    assert wwids[-1] in facts.filtered and wwids[-2] not in facts.filtered
    assert len(msgspec.msgpack.encode(facts)) < limit("cell_bytes")
