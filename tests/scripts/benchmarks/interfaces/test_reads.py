"""The benchmark `interfaces` leaves out no read."""

from dataclasses import replace

import click

from agent.api.app import OPERATIONS
from scripts.benchmarks.interfaces.actions import ACTIONS
from scripts.benchmarks.interfaces.reads import ROUTES, all_reads, uncovered
from scripts.benchmarks.interfaces.report import COMPARED_FIGURES
from scripts.benchmarks.interfaces.sweep import row_names

TITLES = [row.title for row in (*all_reads(), *ACTIONS)]


def test_every_read_command_and_route_has_a_row_or_a_reason() -> None:
    assert uncovered(TITLES) == []


def test_a_new_read_is_found_and_a_new_write_is_not() -> None:
    write = click.Command("polish", params=[click.Option(["--dry-run"], is_flag=True)])
    tree = click.Group(commands=[click.Group("lun", commands=[click.Command("ls"), click.Command("count"), write])])
    route = replace(OPERATIONS[0], method="GET", path="/v1/things/{id}")
    assert uncovered(TITLES, tree, [route]) == ["lun count", "GET /v1/things/{id}"]


def test_a_route_without_parameters_has_rows_without_being_listed() -> None:
    assert "GET /v1/status" not in ROUTES
    assert {"healthy: GET /v1/status", "outage: GET /v1/status", "history: GET /v1/status"} <= set(row_names())


def test_the_tables_name_only_routes_and_rows_that_exist() -> None:
    assert ROUTES.keys() <= {f"{operation.method} {operation.path}" for operation in OPERATIONS}
    assert COMPARED_FIGURES.keys() <= set(row_names())
    assert len(set(row_names())) == len(row_names())
