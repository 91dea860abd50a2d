"""Past incidents in the archive of an agent, which may be running."""

import time

from agent.features.incidents.archive import Archive
from scripts.golden.incidents import sample_incident


def seed_incident(
    state_dir,
    *,
    hours_ago=8,
    seconds=180,
    part="controller CT0",
    guests=None,
    failures=1,
    planned=False,
    queued_seconds=0,
    spans=None,
    mounts=(),
):
    """Store an incident and return its ID. Without `spans`, it is one that an older version has recorded."""
    incident = sample_incident(time.time() - 3600 * hours_ago, seconds, part, {102: "db1"} if guests is None else guests)
    incident.failures, incident.planned = failures, planned
    incident.spans = spans
    incident.add_mounts(mounts)
    if queued_seconds:
        lun = min(incident.luns)
        incident.add_stopped(lun, queued_seconds, 0)
        incident.stopped_on, incident.fewest_paths, incident.is_error = {"n2": {lun}}, 0, True
    Archive(state_dir).save(None, [incident], [])
    return incident.id
