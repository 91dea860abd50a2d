"""The names that the scenarios need from the tree under test, apart from its commands and routes.

If you move one of them, add its new location in front and keep the old one, so that earlier commits can still be compared.
"""

from importlib import import_module
from typing import Any

_SETUPS, _AUDIT = "tests.agent.cluster.san.setups", "tests.agent.features.audit"

LOCATIONS = {
    "root": ["agent.cli.root"],
    "serve_simulated_host": ["apply.simulated.server"],
    "CODE_TABLE": ["store.codes.table"],
    "finding": ["store.codes.finding"],
    "Subject": ["store.codes.finding"],
    "Contribution": ["agent.cluster.problems.sources"],
    "ApplyState": ["apply.cells.apply_outcome"],
    "merge_error_history": ["apply.cells.apply_outcome"],
    "configure": ["scripts.cluster.san_sample"],
    "Scribe": ["tests.support.edits", "tests.conftest"],
    "make_settings": ["tests.support.nodes", "tests.agent.conftest"],
    "runner": ["tests.support.command_line", "tests.agent.cli.conftest"],
    "virtual_loop": [f"{_SETUPS}.virtual_time"],
    "VirtualCluster": [f"{_SETUPS}.cluster"],
    "NightHosts": ["tests.agent.features.incidents.night"],
    "running_site": ["tests.agent.cluster.problems.site"],
    "MAP_FAULTS": ["tests.agent.cluster.problems.faults"],
    # Before the audit had layers, MountHost was the sound host.
    "LayerHost": [f"{_AUDIT}.layers.layer_host", f"{_AUDIT}.mount_host:MountHost"],
    "NetworkHost": [f"{_AUDIT}.layers.network_host"],
    "add_namespace": [f"{_AUDIT}.layers.nvme_host"],
    "add_nvme_cli": [f"{_AUDIT}.layers.nvme_host"],
    "Sequences": ["tests.agent.sequences.machine"],
    "SCENARIOS": ["tests.agent.sequences.scenarios"],
}
"""The modules that may have each name, the newest first. `MODULE:NAME` gives a former name."""


class MissingHelper(Exception):
    """The tree under test cannot set a scenario up."""


def helper(name: str) -> Any:
    """Return a class, function or table of the tree under test. Raises MissingHelper."""
    for location in LOCATIONS[name]:
        module, _, former_name = location.partition(":")
        try:
            imported = import_module(module)
        except ModuleNotFoundError as error:
            # A helper that exists but cannot be imported must not be replaced by an older one.
            if not f"{module}.".startswith(f"{error.name}."):
                raise
            continue
        if hasattr(imported, former_name or name):
            return getattr(imported, former_name or name)
    raise MissingHelper(f"{name} is not in {LOCATIONS[name][0]}. If it has moved, add its location to scripts/comparison/helpers.py")
