"""Each part keeps its own start and down time, and is not blamed for LUNs that return through it."""

from dataclasses import dataclass, field
from datetime import datetime

import pytest

from tests.agent.features.incidents import night as nights
from tests.agent.features.incidents.figures import PORT, about
from tests.agent.features.incidents.night import NightHosts, running_night

pytestmark = pytest.mark.slow


def test_a_port_outage_outlasts_the_restart_of_its_controller():
    with running_night("pure-fc") as night:
        night.has_kernel_events = True
        night.fail("CT0.FC0", seconds=200)
        [before] = night.json("status")["problems"]
        failed_at = night.now()
        night.fail("CT0", seconds=60)
        night.restore("CT0", seconds=60)
        [after] = night.json("status")["problems"]
        assert (after["id"], after["since"]) == (before["id"], before["since"])
        night.restore(seconds=40)
        incidents = {incident["subject"]["name"]: incident for incident in night.incidents()}
        assert {name: incident["down_seconds"] for name, incident in incidents.items()} == {PORT: about(320), "controller CT0": about(60)}
        assert datetime.fromisoformat(incidents["controller CT0"]["start"]).timestamp() == about(failed_at)
        assert night.incidents("--part", night.hosts.array_ports[0].address) == [incidents[PORT]]
        assert night.whats("--part", night.hosts.array_ports[1].address) == ["controller CT0 down"]
        table, records = (night.cluster.run("incidents", "--summary", "-o", form).stdout for form in ("table", "tsv"))
        assert "PATHS DOWN" in table and "DOWN TIME" not in table and "PATHS DOWN" not in records


@dataclass
class ReturningHosts(NightHosts):
    """Hosts on which the `late` LUNs have no device yet behind the second port of n2."""

    late: list[str] = field(default_factory=list)

    def _paths(self, lun, index, links):
        absent = {link: "removed" for link in links if lun in self.late and link.host.name == "n2-hba1"}
        return super()._paths(lun, index, {**links, **absent})


def test_luns_that_return_one_by_one_are_no_failing_host_port(monkeypatch):
    monkeypatch.setattr(nights, "NightHosts", ReturningHosts)
    with running_night("pure-fc") as night:
        night.has_kernel_events = True
        night.fail("n2-hba0", "n2-hba1", vanish=True, seconds=40)
        night.hosts.late = ["vm-03", "vm-04"]
        night.restore(seconds=60)
        [problem] = night.json("status")["problems"]
        assert "are missing: 4 of 8" in problem["message"]
        night.hosts.late = []
        night.restore()
        assert sorted(night.whats()) == ["all ports of n2 down", "several LUNs: an expected path is lost"]
