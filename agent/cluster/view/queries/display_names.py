"""The names by which messages and printed `pathmesh` commands refer to LUNs. `agent.cluster.view.matrix.lun_naming` has the rule."""

from collections.abc import Mapping

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.matrix.lun_naming import DisplayNames


def display_names(view: ClusterView) -> DisplayNames:
    """Return the current names."""
    return view.matrix.lun_names()


def command_aliases(view: ClusterView) -> Mapping[str, str]:
    """Return the aliases that every command accepts on every node, by WWID. A command needs the WWID of any other LUN."""
    return display_names(view).uncontested(view.config.command_aliases)
