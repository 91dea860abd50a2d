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
from agent.features.incidents.model import Gap
from agent.features.incidents.report import Lines, Totals
from scripts.golden.incidents import golden_records, sample_incident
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
    assert scan(archive) == (incidents[1:3], [Gap(0, LATER + 500, "not-recorded")])
    monkeypatch.setitem(LIMITS, "incident_bytes", dataclasses.replace(LIMITS["incident_bytes"], value=100 * KIB))
    for first in range(0, len(incidents), 10):
        archive.save(None, incidents[first : first + 10], [])
    kept, gaps = scan(archive)
    assert 20 < len(kept) < 300 and kept == incidents[-len(kept) :]
    assert gaps == [Gap(0, incidents[-len(kept) - 1].end, "not-recorded")]
    assert (tmp_path / FILE_NAME).stat().st_size < 125 * KIB
    assert scan(archive, most=2)[0] == incidents[-2:]


@pytest.mark.parametrize(("field", "listed", "dropped"), [("guest", "101", "103"), ("lun", "vm-01", "vm-03")])
def test_a_shortened_list_is_a_possible_match(tmp_path, monkeypatch, field, listed, dropped):
    monkeypatch.setitem(LIMITS, "incident_names", dataclasses.replace(LIMITS["incident_names"], value=2))
    archive, complete = Archive(tmp_path), sample_incident(LATER, 60, "port P", {101: "a"}, luns=1)
    archive.save(None, [complete, sample_incident(LATER + 1, 60, "port P", {101: "a", 102: "b", 103: "c"})], [])
    for name, expected in ((listed, [False, False]), (dropped, [True])):
        filters = {field: frozenset({name})}
        assert [Lines(filters).json(incident)["uncertain_match"] for incident in scan(archive, **filters)[0]] == expected


def test_damage_is_unobserved_time(tmp_path):
    archive, file, (damaged, intact) = Archive(tmp_path), tmp_path / FILE_NAME, outages(2)
    archive.save(None, [damaged, intact], [])
    with closing(sqlite3.connect(file)) as db, db:
        db.execute("UPDATE incidents SET body = substr(body, 1, 40) WHERE id = ?", [damaged.id])
    incidents, gaps = scan(archive)
    assert incidents == [intact] and Gap(damaged.start, damaged.end, "store-failed") in gaps
    file.write_bytes(file.read_bytes()[:5000])
    with pytest.raises(UnavailableError):
        scan(archive)
    assert scan(archive) == ([], [Gap(0, pytest.approx(time.time(), abs=60), "store-failed")])
    assert (tmp_path / f"{FILE_NAME}.damaged-1").exists()


def test_totals_count_only_the_range_and_overlapping_time_once():
    totals = Totals(110, 1000)
    for start, part in ((100, "port A"), (130, "port B"), (990, "port A")):
        totals.add(sample_incident(start, 60, part, {102: "db1"}))
    assert [(row["name"], row["incidents"], row["seconds"]) for row in totals.json()] == [
        ("db1", 3, 90),
        ("port A", 2, 60),
        ("port B", 1, 60),
    ]


def test_the_golden_archive_is_read(tmp_path):
    shutil.copy(Path(__file__).parents[3] / "data/golden/incidents-1" / FILE_NAME, tmp_path)
    archive, (state, incident, gap) = Archive(tmp_path), golden_records()
    incidents, gaps = scan(archive, guest=frozenset({"db1"}))
    assert incidents == [incident] and gap in gaps
    loaded = archive.load()
    assert (loaded.seen_at, astuple(loaded.episodes[0])) == (state.seen_at, astuple(state.episodes[0]))
