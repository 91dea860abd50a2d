"""Findings about members that persist until an admin acts."""

import pytest

from agent.base.statedir.bootstrap import init_cluster
from tests.support.nodes import LiveNode, make_settings, plant


@pytest.mark.slow
def test_names_that_differ_only_in_case_are_reported_until_one_is_retired(tmp_path):
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    plant(settings, *({name: {"overrides": {"text": f"# {name}\n"}}} for name in ("n2", "N2", "n3")))
    with LiveNode(settings) as node:

        def reported():
            found = [*node.get("/v1/status")["findings"], *node.get("/v1/doctor")["findings"]]
            return [(each["message"], each["hint"]) for each in found if each["code"] == "names-alike"]

        status, doctor = reported()
        assert status == doctor and status[0].endswith(": N2, n2")
        assert "`pathmesh node retire N2` or `pathmesh node retire n2`" in status[1]
        assert node.ask("DELETE", "/v1/members/N2").status == 200
        assert not reported()
        assert [m["name"] for m in node.get("/v1/members")["members"] if m["state"] == "joined"] == ["n1", "n2", "n3"]
