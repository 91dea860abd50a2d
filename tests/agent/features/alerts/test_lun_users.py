"""The users that an alert's problem has, from the cells of this and of older versions."""

import pytest

from agent.features.alerts.lun_users import interrupted_users
from apply.cells.multipath_map import no_paths
from store.codes.finding import Subject, finding
from store.health.cells import MULTIPATH_MAP, Cell

SHOP = {"type": "libvirt", "id": None, "name": "shop1"}
UNKNOWN = {"running": [], "omitted": 0, "complete": False}


@pytest.mark.parametrize(
    ("state", "code", "detail", "users"),
    [
        pytest.param("failed", "all-paths-failed", {"used_by": []}, None, id="unused"),
        pytest.param("failed", "all-paths-failed", {}, UNKNOWN, id="use unknown"),
        pytest.param("missing", "map-vanished", {}, None, id="no device"),
        pytest.param("degraded", "path-failed", {"used_by": ["open:kvm"]}, None, id="I/O works"),
        pytest.param("failed", "no-paths", {"used_by": ["open:kvm"]}, UNKNOWN, id="version without guests"),
        pytest.param("failed", "no-paths", {"used_by": ["mount:/srv"], "guests": UNKNOWN}, UNKNOWN, id="version without images"),
        pytest.param(
            "failed",
            "no-paths",
            {"used_by": ["mount:/srv"], "guests": UNKNOWN | {"on_images": [SHOP]}},
            UNKNOWN | {"running": [SHOP]},
            id="image",
        ),
    ],
)
def test_the_users_of_a_problem(lone, state, code, detail, users):
    lone.observe(Cell(MULTIPATH_MAP, "3600a", state, (code,), {"paths": no_paths(), **detail}))
    assert interrupted_users(lone.node.view, finding(code, about=Subject.LUN, ids=["3600a"], nodes=["n1"])) == users
