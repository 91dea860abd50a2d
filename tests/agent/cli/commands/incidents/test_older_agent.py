"""The times and filters of `events` with an agent that does not know them."""

import pytest

from agent.api import app
from agent.api.requests import check_parameters
from tests.agent.features.incidents.night import running_night


@pytest.mark.slow
def test_the_error_names_the_option_and_the_remedy(monkeypatch):
    def check_older_query(request, parameters):
        check_parameters(request, [parameter for parameter in parameters if parameter.name in ("since", "limit", "matrix")])

    with running_night() as night:
        monkeypatch.setattr(app, "check_parameters", check_older_query)
        for options in ("--since 1h", "--until 1h", "--lun a", "--node a", "--guest a", "--part a", "--since 1h -f", "--lun a -f"):
            result = night.cluster.run("events", *options.split(), check=False)
            assert (result.returncode, result.stdout) == (1, "")
            assert f"does not support {options.split()[0]}" in result.stderr and "Upgrade and restart the agent" in result.stderr
        assert night.cluster.run("events", "--since", "0", "--limit", "1000").stdout
