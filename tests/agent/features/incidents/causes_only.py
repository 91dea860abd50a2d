"""An observation for tests that need more nodes than in-process agents can provide quickly."""

from collections import defaultdict
from types import SimpleNamespace

from agent.cluster.san.faults.search import find_causes
from agent.features.incidents.observation import Observation


class CausesOnly(Observation):
    """An observation of the real causes of a SAN, without rows or guests."""

    def __init__(self, san):
        view = SimpleNamespace(
            maintenance=dict,
            excluded_nodes=set,
            freshness_by_node=dict,
            san=lambda: san,
            san_causes=lambda: find_causes(san),
            san_maintenance=dict,
            cell=lambda *_: None,
        )
        super().__init__(SimpleNamespace(view=view, rows=lambda: SimpleNamespace(rows=defaultdict(dict), contributions=())))

    def _problems(self):
        return {}

    def describe(self, incident, node, luns):
        return [], True
