"""The metrics of agents in virtual time, and the shipped rules on them, evaluated by the real promtool."""

import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families

from scripts.cluster.patience import patient

SHIPPED = Path(__file__).parents[3] / "packaging/monitoring"
PROBLEM_RULES = SHIPPED / "pathmesh.problems.yml"
DASHBOARD = SHIPPED / "pathmesh.dashboard.json"
MINUTES = 20
"""How long the metrics last before the alerts are examined. No rule waits longer."""
PAGING = 'ALERTS{alertstate="firing", severity!="info"}'


def samples(text: str, name: str) -> list[dict]:
    """Return the labels of each sample of a gauge without those of the exporter, and its `value`."""
    lines = [line for line in text.splitlines() if line.startswith(f"pathmesh_{name}{{")]
    found = [sample for family in text_string_to_metric_families("\n".join(lines)) for sample in family.samples]
    return [{key: value for key, value in each.labels.items() if key not in ("cluster", "node")} | {"value": each.value} for each in found]


def tool(name: str) -> str:
    found = shutil.which(name)
    if found is None:
        assert os.environ.get("PATHMESH_REQUIRE_TOOLS") != "1", f"{name} is not installed"
        pytest.skip(f"{name} is not installed")
    return found


def promtool(*words: str, text: str = "") -> None:
    done = subprocess.run([tool("promtool"), *words], input=text, capture_output=True, text=True, timeout=patient(60), check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def lasting(scrapes: Mapping[str, str]) -> dict[str, str]:
    """Return promtool's series for the case that each node keeps answering with the same text."""
    series = {}
    for node, text in scrapes.items():
        for line in text.splitlines():
            if not line.startswith("#"):
                name, value = line.rsplit(" ", 1)
                values = f"0+60x{MINUTES}" if name.startswith("pathmesh_report_timestamp") else f"{float(value):f}+0x{MINUTES}"
                series[name.replace("{", f'{{job="pathmesh",instance="{node}",', 1)] = values
    return series


def query(expression: str, *results: tuple[Mapping[str, str], float]) -> dict:
    """Return the expectation that an expression gives exactly these labels and values."""
    expected = [
        {"labels": "{" + ",".join(f"{key}={json.dumps(text)}" for key, text in labels.items()) + "}", "value": value}
        for labels, value in results
    ]
    return {"expr": expression, "eval_time": f"{MINUTES}m", "exp_samples": expected}


def alerts_named(counts: Mapping[str, int], selector: str = PAGING) -> dict:
    """Return the expectation that exactly this many alerts of each name fire. The names lack `Pathmesh`."""
    return query(f"count by (alertname) ({selector})", *(({"alertname": f"Pathmesh{name}"}, count) for name, count in counts.items()))


def alerts_of(problems: Iterable[Mapping]) -> dict:
    """Return the expectation that `PROBLEM_RULES` fire one alert for each warning and error of the status, and page for nothing else."""
    severities = {"error": "critical", "warning": "warning"}
    expected = [{"id": item["id"], "severity": severities[item["severity"]]} for item in problems if item["severity"] != "info"]
    return query(f"count by (id, severity) ({PAGING})", *((labels, 1) for labels in expected))


def evaluate(rules: Path, series: Mapping[str, str], *queries: dict, alerts: Sequence[dict] = ()) -> None:
    """Assert that the expectations hold. `alerts` are entries of promtool's `alert_rule_test`, without their time."""
    case = {
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": queries,
        "alert_rule_test": [{"eval_time": f"{MINUTES}m", **entry} for entry in alerts],
    }
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
        json.dump({"rule_files": [str(rules)], "tests": [case]}, file)
        file.flush()
        promtool("test", "rules", file.name)
