"""The types of the documents that several screens share. Import them only under `TYPE_CHECKING`, like `agent.responses`."""

from typing import NotRequired

from agent.responses.cells import CellJson, GroupedCellJson, NamespaceJson, ResourceCellJson, RowJson
from agent.responses.status import ClusterStatusJson, LunIdentityJson, LunJson, SubsystemCellJson, SubsystemJson


class ShownLun(LunIdentityJson):
    """The fields that a LUN of the whole status has in common with a LUN of the grouped status that has its cells again."""

    state: str
    target: NotRequired[str | None]
    nodes: dict[str, GroupedCellJson]


class ShownStatus(ClusterStatusJson):
    """The fields that both forms of the status have, with the cells of each LUN."""

    luns: list[ShownLun]


MapCell = CellJson | GroupedCellJson
PathsCell = MapCell | SubsystemCellJson | ResourceCellJson
DiskRow = ShownLun | LunJson | SubsystemJson | NamespaceJson
PathsRow = ShownLun | LunJson | SubsystemJson | RowJson
