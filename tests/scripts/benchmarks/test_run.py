"""A smoke test of the headline benchmark and the ones with the most members, at their smallest size."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from scripts.cluster.patience import patient


@pytest.mark.nightly
def test_the_smallest_run_reports_every_measurement_with_its_limit(tmp_path: Path) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "scripts.benchmarks.run", "--try", "--json", str(tmp_path / "out.json")],
        capture_output=True,
        text=True,
        timeout=patient(900),
        check=False,
    )
    assert done.returncode == 0, done.stderr
    found = json.loads((tmp_path / "out.json").read_text())
    assert found["failed"] == []
    rows = {row["name"]: row for row in found["rows"]}
    edit = rows["edit: 10 kB -> committed on the last of 2"]
    assert edit["limit_median"] > 0 and edit["median"] > 0 and edit["ratio"] > 0
    assert edit["baseline_median"] > 0 and edit["goal"] == rows["edit: etcd with TLS, applied on the last of 2"]["median"]
    assert rows["edit: etcd unencrypted, applied on the last of 1"]["median"] > 0
    assert rows["status 10 x 3: the blocked loop"]["baseline_median"] > 0
    assert any(name.startswith("scans, 10 against 1 LUNs") for name in rows)
    for scenario in ("2 x 4", "4 x 4, replayed"):
        assert rows[f"fabric {scenario}: CPU of an agent for the failure"]["median"] > 0
    assert rows["replay 4 x 4: CPU of the agent for the failure"]["median"] > 0
    assert "growth: memory of an agent after 75 changes" in rows and "growth: per change after the first 25" in rows
    assert rows["interfaces 4: history: dump: client"]["median"] > 0 and "history: dump" in done.stdout
    assert all(name in done.stdout for name in rows if not name.startswith("interfaces 4:"))
