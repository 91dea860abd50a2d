"""The names that a plan predicts and protects, without a running host."""

from dataclasses import replace

import pytest

from apply.config.model import Lun
from apply.reconcile import probes
from apply.reconcile.names.keeper import keep_names, next_names
from apply.reconcile.plan import Pruning
from store.errors import UnavailableError
from tests.apply.reconcile.planning import OPEN, OWN_FILE, ModelHost, answered, planned
from tests.apply.reconcile.restartable_host import A, B, desired


@pytest.fixture
def host():
    """Return a host on which the LUN A has the alias `db`."""
    host = ModelHost(visible=(A, B))
    return host.after(host.plan(desired(Lun(A, "db"))))


@pytest.mark.parametrize(("user", "errors"), [(OPEN, [("alias-conflict", B)]), ("", [])])
def test_the_alias_of_a_removed_lun_is_not_handed_over_while_its_map_is_in_use(host, user, errors):
    plan = planned(desired(Lun(B, "db")), host.files, live=host.snapshot(), reassigned={A: user})
    assert [(error.code, error.wwid) for error in answered(keep_names(plan)).naming.errors] == errors


@pytest.mark.parametrize(("mode", "is_quick"), [("strict", True), ("greedy", False)])
def test_a_map_that_outlasts_the_teardown_gets_the_full_check_of_its_rename(host, mode, is_quick):
    files = replace(host.files, foreign={OWN_FILE: f"defaults {{\nfind_multipaths {mode}\n}}\n"})
    plan = planned(desired(), files, live=host.snapshot(), pruning=Pruning((A,)))
    assert answered(keep_names(plan)).naming.renames[A].is_quick is is_quick


def test_friendly_names_come_from_the_bindings_or_are_yet_to_be_generated(host):
    planning = next_names(host.snapshot(), {OWN_FILE: "defaults {\nuser_friendly_names yes\n}\n"}, [A, B])
    assert answered(planning, {probes.BINDINGS: lambda _: {A: "mpatha"}}) == {A: "mpatha", B: ""}


def test_unreadable_bindings_do_not_matter_without_friendly_names(host):
    def unreadable(_):
        raise UnavailableError("the bindings cannot be read", code="write-failed")

    assert answered(next_names(host.snapshot(), {}, [A]), {probes.BINDINGS: unreadable}) == {A: A}
