"""All scenarios, by name."""

from scripts.comparison.scenarios import clusters, hosts, sequences

SCENARIOS = {scenario.name: scenario for module in (hosts, clusters, sequences) for scenario in module.SCENARIOS}
