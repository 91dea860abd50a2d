"""The archive's limits, damage to it, and its stored format."""

import dataclasses
import math
import shutil
import sqlite3
import time
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import astuple

from agent.features.incidents.archive import FILE_NAME, Archive
from agent.features.incidents.model import SILENT, Headline, Level, Unobserved
from agent.features.incidents.selection import Selection
from agent.features.incidents.spans import Span
from agent.features.incidents.totals import Totals
from agent.features.incidents.unobserved import gaps_of_older_version, unobserved_json
from scripts.golden.incidents import golden_mount_records, golden_records, golden_span_records, sample_incident
from store.errors import UnavailableError
from store.limits import KIB, LIMITS

LATER = int(time.time()) + 86400
"""A time after the creation of any archive in this module."""


def outages(count):
    return [sample_incident(LATER + 1000 * number, 60, "port P", {number: f"guest{number}"}) for number in range(count)]


def scan(archive, most=1000, **filters):
    incidents = []
    _, gaps = archive.scan(0, math.inf, filters, most, incidents.append)
    return incidents, gaps


def test_deleted_incidents_become_unobserved_time(tmp_path, monkeypatch):
    archive, incidents = Archive(tmp_path), outages(300)
    archive.save(None, incidents[:3], [], expired=LATER + 500)
    assert scan(archive) == (incidents[1:3], [Unobserved(0, LATER + 500, "not-recorded")])
    monkeypatch.setitem(LIMITS, "incident_bytes", dataclasses.replace(LIMITS["incident_bytes"], value=100 * KIB))
    for first in range(0, len(incidents), 10):
        archive.save(None, incidents[first : first + 10], [])
    kept, gaps = scan(archive)
    assert 20 < len(kept) < 300 and kept == incidents[-len(kept) :]
    assert gaps == [Unobserved(0, incidents[-len(kept) - 1].end, "not-recorded")]
    assert (tmp_path / FILE_NAME).stat().st_size < 125 * KIB
    assert scan(archive, most=2)[0] == incidents[-2:]


@pytest.mark.parametrize(("field", "listed", "dropped"), [("guest", "101", "103"), ("lun", "vm-01", "vm-03")])
def test_a_shortened_list_is_a_possible_match(tmp_path, monkeypatch, field, listed, dropped):
    monkeypatch.setitem(LIMITS, "incident_names", dataclasses.replace(LIMITS["incident_names"], value=2))
    archive, complete = Archive(tmp_path), sample_incident(LATER, 60, "port P", {101: "a"}, luns=1)
    archive.save(None, [complete, sample_incident(LATER + 1, 60, "port P", {101: "a", 102: "b", 103: "c"})], [])
    for name, expected in ((listed, [False, False]), (dropped, [True])):
        filters = {field: frozenset({name})}
        assert [Selection(incident, filters).is_uncertain for incident in scan(archive, **filters)[0]] == expected


def test_damage_is_unobserved_time(tmp_path):
    archive, file, (damaged, intact) = Archive(tmp_path), tmp_path / FILE_NAME, outages(2)
    archive.save(None, [damaged, intact], [])
    with closing(sqlite3.connect(file)) as db, db:
        db.execute("UPDATE incidents SET body = substr(body, 1, 40) WHERE id = ?", [damaged.id])
    incidents, gaps = scan(archive)
    assert incidents == [intact] and Unobserved(damaged.start, damaged.end, "store-failed") in gaps
    file.write_bytes(file.read_bytes()[:5000])
    with pytest.raises(UnavailableError):
        scan(archive)
    assert scan(archive) == ([], [Unobserved(0, pytest.approx(time.time(), abs=60), "store-failed")])
    assert (tmp_path / f"{FILE_NAME}.damaged-1").exists()


def test_totals_count_only_the_range_and_overlapping_time_once():
    totals = Totals(110, 1000)
    for start, part in ((100, "port A"), (130, "port B"), (990, "port A")):
        selection = Selection(sample_incident(start, 60, part, {102: "db1"}), {})
        totals.add(selection, selection.figures())
    assert [(row["name"], row["incidents"], row["seconds"]) for row in totals.json()] == [
        ("db1", 3, 90),
        ("port A", 2, 60),
        ("port B", 1, 60),
    ]


def test_spans_keep_their_luns_in_the_archive(tmp_path):
    archive, incident = Archive(tmp_path), sample_incident(LATER, 60, "port P", {}, luns=3)
    incident.luns = dict(reversed(incident.luns.items()))
    incident.spans = [Span(0, 10, "n1", "1"), Span(0, 60, "n1", "6")]
    archive.save(None, [incident], [])
    (stored,), _ = scan(archive)
    figures = [Selection(stored, {"lun": frozenset({name})}).figures() for name in ("vm-01", "vm-02", "vm-03")]
    assert [item.end - item.start for item in figures] == [60, 60, 10]


def test_an_unreachable_node_of_an_older_version_is_unobserved_time():
    incident = sample_incident(LATER, 60, "node n2", {102: "db1"})
    incident.headline = Headline(SILENT, Level.NODE, "reporter-offline", "unreachable", "node", "n2", "node n2")
    for guest, nodes in (("db1", [["n2"]]), ("101", [])):
        periods = unobserved_json(gaps_of_older_version(incident), {"guest": frozenset({guest})}, "n1", math.inf)
        assert [period["nodes"] for period in periods] == nodes


def test_no_period_ends_in_the_future():
    periods = unobserved_json([Unobserved(10, 120, "stopped"), Unobserved(130, 140, "stopped")], {}, "n1", 60)
    assert [period["end"] for period in periods] == ["1970-01-01T00:01:00Z"]


@pytest.mark.parametrize(
    ("name", "records"),
    [("incidents-1", golden_records), ("incident_spans-1", golden_span_records), ("incident_mounts-1", golden_mount_records)],
)
def test_the_golden_archive_is_read(tmp_path, name, records):
    shutil.copy(Path(__file__).parents[3] / "data/golden" / name / FILE_NAME, tmp_path)
    archive, (state, incident, gap) = Archive(tmp_path), records()
    incidents, gaps = scan(archive, guest=frozenset({"db1"}))
    assert incidents == [incident] and gap in gaps
    loaded = archive.load()
    assert (loaded.seen_at, astuple(loaded.episodes[0])) == (state.seen_at, astuple(state.episodes[0]))
    assert (loaded.silences, loaded.boot_id, loaded.uptime) == (state.silences, state.boot_id, state.uptime)
