"""The content of the quick run: the main job, properties of the merge, and some tests of each package and feature."""

import importlib

import pytest
from hypothesis import is_hypothesis_test

from tests.quick_run import EXCLUDED_MARKS, ROOT, listed_files, listed_paths


def subpackages(package):
    return sorted(str(init.parent.relative_to(ROOT)) for init in (ROOT / package).glob("*/__init__.py"))


def runs_quickly(owner):
    marks = getattr(owner, "pytestmark", [])
    return EXCLUDED_MARKS.isdisjoint(mark.name for mark in (marks if isinstance(marks, list) else [marks]))


def quick_tests(path):
    """Return the test functions of the quick run in a file or folder below `tests`."""
    functions = []
    for file in listed_files():
        if file.is_relative_to(ROOT / "tests" / path):
            module = importlib.import_module(".".join(file.relative_to(ROOT).with_suffix("").parts))
            tests = [value for name, value in vars(module).items() if name.startswith("test_")]
            functions += [test for test in tests if runs_quickly(module) and runs_quickly(test)]
    return functions


def test_the_list_names_only_existing_tests():
    assert [path for path in listed_paths() if not (path.exists() and path.is_relative_to(ROOT / "tests"))] == []


@pytest.mark.parametrize("package", ["agent", "apply", "gossip", "store", *subpackages("agent/features")])
def test_each_package_and_feature_has_tests(package):
    assert quick_tests(package), f"add a test of {package} that is not marked slow to tests/quick-run.txt"


def test_the_main_job_is_tested_with_real_agents():
    module = importlib.import_module("tests.cluster.test_main_job")
    assert len(quick_tests("cluster/test_main_job.py")) == sum(name.startswith("test_") for name in vars(module)) >= 4


@pytest.mark.parametrize("name", ["test_clocks.py", "test_replica.py"])
def test_the_merge_has_property_tests(name):
    assert any(is_hypothesis_test(test) for test in quick_tests(f"store/replica/{name}"))


def test_the_mark_is_given_to_listed_tests(request):
    assert request.node.get_closest_marker("quick")
