"""The routes that select a range of time accept the same times as the command line."""

from typing import Any
from urllib.parse import urlencode

import pytest

pytestmark = pytest.mark.usefixtures("central_european_time")


@pytest.mark.parametrize("route", ["/v1/incidents", "/v1/incidents/summary"])
def test_a_pasted_time_and_a_whole_day(lone: Any, route: str) -> None:
    body = lone.get(f"{route}?{urlencode({'since': '[Mo Dez 23 02:14:07 2024]', 'until': '28.12.2024'})}")
    assert (body["since"], body["until"]) == ("2024-12-23T01:14:07Z", "2024-12-28T23:00:00Z")


@pytest.mark.parametrize("query", ["incidents?since", "incidents/summary?until", "events?from", "events?until"])
def test_a_doubtful_time_is_refused(lone: Any, query: str) -> None:
    assert lone.ask("GET", f"/v1/{query}=28.12.2024").status == 200
    for text in ("03.04.2024", "2024-12-28T02:14:07+01:00"):  # in a URL, a plus is a space
        response = lone.ask("GET", f"/v1/{query}={text}")
        assert response.status == 400 and f"{query.partition('?')[2]}: '{text[:10]}" in response.body.decode()
