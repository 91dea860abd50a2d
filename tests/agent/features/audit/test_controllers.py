"""The check that a LUN reaches as many controllers as the other LUNs of its array."""

from types import SimpleNamespace

import pytest

from agent.features.audit.checks.failover.controllers import single_controllers
from agent.features.audit.model.check import Examined, NotChecked, Warn
from apply.cells.ports import ArrayPort, PortFacts
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, SAN_PORTS, Cell
from tests.agent.features.audit.cells import POD
from tests.agent.features.audit.evidence import evidence_of

ANY_PORTS = [f"2{number}7000c0ff3a0000" for number in range(4)]
PURE_PORTS = [f"524a937c5a1e00{unit}{side}" for unit in (0, 1) for side in (0, 1)]


def path(wwpn):
    return f"fc:0x2100000e1e000101>0x{wwpn}"


def lun(wwid, wwpns, priorities=(50, 50, 50, 50), cls="active", **more):
    paths = [{"id": path(wwpn), "class": cls} for wwpn in wwpns]
    measures = {"priorities": {path(wwpn): priority for wwpn, priority in zip(wwpns, priorities, strict=False)}}
    return Cell(MULTIPATH_MAP, wwid, "healthy", (), {"path_list": paths, **more}, measures)


def results(used, wwpns=ANY_PORTS, groups=(1, 1, 2, 2), names="aaaa", model=("ACME", "X"), others=(0, 1, 2, 3), **more):
    """Return the results for a LUN on the `used` ports, beside a LUN on the `others`."""
    ports = [
        ArrayPort(f"fc:{wwpn}", *model, name * 16, [group] if group else []) for wwpn, group, name in zip(wwpns, groups, names, strict=True)
    ]
    cells = [lun("own", [wwpns[index] for index in used], **more), lun("other", [wwpns[index] for index in others])]
    return list(single_controllers(evidence_of(n1=[*cells, Cell(SAN_PORTS, "node", "healthy", (), PortFacts((), ports).to_plain())])))


PURE = {"wwpns": PURE_PORTS, "model": ("PURE", "FlashArray")}
NO_GROUPS = (None,) * 4


@pytest.mark.parametrize(
    ("used", "setup", "kind"),
    [
        ((0, 1), {}, Warn),
        ((0,), {}, Warn),
        ((0, 2), {}, None),
        ((0, 1), {"others": (0, 1)}, None),
        ((0, 1), {"others": (2, 3)}, None),  # nothing says that these ports are on the same array
        ((0, 1), {"groups": (1, 1, 1, 1)}, None),
        ((0, 1), {"baseline": [path(wwpn) for wwpn in ANY_PORTS]}, None),
        ((0, 1), {"acked": {"id": "1"}}, None),
        ((0, 1), POD, Warn),
        ((0, 1), {"groups": NO_GROUPS}, NotChecked),
        ((0, 2), {"groups": NO_GROUPS, "priorities": (50, 10)}, None),
        ((0, 1, 2, 3), {"groups": NO_GROUPS}, None),
        ((0, 1), {"names": "aabb"}, NotChecked),
        ((0, 1), {"names": "abcd"}, Warn),
        ((0, 1), {"paths": {"visible": 99}}, NotChecked),
        ((0, 1), {**PURE, "groups": (1, 1, 1, 1)}, Warn),
        ((0, 2), {**PURE, "groups": (1, 2, 1, 2)}, None),
    ],
)
def test_a_lun_is_compared_with_the_other_luns_of_its_array(used, setup, kind):
    found = results(used, **setup)
    assert [(type(result), [*result.luns]) for result in found if not isinstance(result, Examined)] == ([(kind, ["own"])] if kind else [])
    assert sum(result.objects for result in found if isinstance(result, Examined)) == (1 if kind is NotChecked else 2)


def test_a_dead_lun_is_not_examined():
    assert [result for result in results((0, 1), cls="failed") if not isinstance(result, NotChecked)] == [Examined("n1", 1)]


@pytest.mark.parametrize(("configured", "warns"), [((), False), (("own",), True)])
def test_a_retired_lun_is_left_out_until_it_is_added_again(configured, warns):
    ports = PortFacts((), [ArrayPort(f"fc:{wwpn}", "ACME", "X", "a" * 16, [1 + index // 2]) for index, wwpn in enumerate(ANY_PORTS)])
    cells = [
        lun("own", ANY_PORTS[:2]),
        lun("other", ANY_PORTS),
        Cell(SAN_PORTS, "node", "healthy", (), ports.to_plain()),
        Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running", "visible": [{"wwid": "own", "paths": 2, "retired": True}]}),
    ]
    config = SimpleNamespace(port_labels={}, monitored=SimpleNamespace(luns=configured))
    assert any(isinstance(result, Warn) for result in single_controllers(evidence_of(config, n1=cells))) is warns


def on_ports(*used, wwpns=PURE_PORTS, model=("PURE", "FlashArray"), **more):
    """Return the cells of a host with one LUN."""
    ports = PortFacts((), [ArrayPort(f"fc:{wwpns[index]}", *model, "a" * 16, [1]) for index in used])
    return [lun("own", [wwpns[index] for index in used], **more), Cell(SAN_PORTS, "node", "healthy", (), ports.to_plain())]


@pytest.mark.parametrize(
    ("nodes", "warned"),
    [
        ({"n1": on_ports(0, 1)}, ["n1"]),
        ({"n1": on_ports(0, 1, acked={"id": "1"})}, ["n1"]),
        ({"n1": on_ports(0, 1), "n2": on_ports(0, 1)}, ["n1", "n2"]),
        ({"n1": on_ports(0, 1), "n2": on_ports(2, 3)}, ["n1", "n2"]),
        ({"n1": on_ports(0, 2)}, []),
        ({"n1": on_ports(0, 1, wwpns=ANY_PORTS, model=("ACME", "X"))}, []),
        ({"n1": on_ports(0)}, []),  # `lun-with-one-path` reports it
        ({"n1": on_ports(0, 1), "n2": on_ports(0, 2)}, []),  # `single-point-of-failure` reports it
    ],
)
def test_a_known_controller_needs_no_comparison(nodes, warned):
    assert sorted(result.node for result in single_controllers(evidence_of(**nodes)) if isinstance(result, Warn)) == warned
