"""All scenarios, by name."""

from scripts.comparison.scenarios import clusters, codes, hosts, sequences

SCENARIOS = {scenario.name: scenario for module in (hosts, clusters, sequences, codes) for scenario in module.SCENARIOS}
