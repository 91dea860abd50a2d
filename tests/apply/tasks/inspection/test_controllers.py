"""The answers of NVMe controllers, and which of them may scan."""

import pytest

from apply.host.kernel.nvme_records import Controller, ControllerAnswer, Namespace, NamespaceAnswer, Subsystem
from apply.tasks.inspection.controllers import path_verdict, unsafe_controllers
from apply.tasks.inspection.paths import PathVerdict

SIZE = 1 << 30
PATHS = {"nvme0": "optimized", "nvme1": "optimized"}
UNCHANGED = ControllerAnswer({1: NamespaceAnswer(SIZE, frozenset({"eui.01"}))})


def subsystem(size):
    controllers = tuple(Controller(name, name, "tcp", "live") for name in PATHS)
    return Subsystem("nqn.2004-04.com.example:a", "", "", "", "numa", controllers, (Namespace(1, "eui.01", size, PATHS),))


@pytest.mark.parametrize(("wwid", "expected"), [("nvme.1b36-01", PathVerdict.UNVERIFIABLE), ("uuid.01", PathVerdict.SILENT)])
def test_an_answer_without_an_identifier_counts_only_for_a_namespace_that_has_none(wwid, expected):
    assert path_verdict(Namespace(1, wwid, SIZE, PATHS), ControllerAnswer({1: NamespaceAnswer(SIZE)})) is expected


@pytest.mark.parametrize("answer", [None, ControllerAnswer({})])
def test_a_controller_without_an_answer_is_left_out_alone_if_nothing_grows(answer):
    assert list(unsafe_controllers(subsystem(SIZE), {"nvme0": UNCHANGED, "nvme1": answer})) == ["nvme1"]


def test_no_controller_may_scan_while_the_size_of_a_device_is_unknown():
    assert list(unsafe_controllers(subsystem(None), dict.fromkeys(PATHS, UNCHANGED))) == ["nvme0", "nvme1"]
