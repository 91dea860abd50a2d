"""The metrics of agents in virtual time."""

from prometheus_client.parser import text_string_to_metric_families


def samples(text: str, name: str) -> list[dict]:
    """Return the labels of each sample of a gauge without those of the exporter, and its `value`."""
    lines = [line for line in text.splitlines() if line.startswith(f"pathmesh_{name}{{")]
    found = [sample for family in text_string_to_metric_families("\n".join(lines)) for sample in family.samples]
    return [{key: value for key, value in each.labels.items() if key not in ("cluster", "node")} | {"value": each.value} for each in found]
