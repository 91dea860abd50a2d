"""Preflight checks: retained aliases and their rendering, and maps that the overrides would hide."""

from collections.abc import Mapping

from apply.config.model import Lun, Model
from apply.files.render import Rendered, render_drop_ins
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, Map, PathGroup, Topology, parse_paths
from apply.reconcile import probes
from apply.reconcile.desired import DesiredState
from apply.reconcile.maps.retiring import with_leaving_luns
from apply.reconcile.preflight import hidden_by_overrides
from apply.syntax.reader import EMPTY_CONF, read_conf
from tests.apply.reconcile.planning import answered


class FakeInUse:
    """A fake in-use check that records its queries."""

    def __init__(self, **uses: str) -> None:
        self.uses, self.asked = uses, dict[str, str]()

    def __call__(self, names):
        self.asked |= names
        return {wwid: (name, self.uses[wwid]) for wwid, name in names.items() if wwid in self.uses}


def with_names_in_use(wanted, verified, owned, guard):
    return answered(with_leaving_luns(wanted, verified, owned), {probes.MAP_USERS: guard})


def desired(*luns: Lun) -> DesiredState:
    model = Model(luns={lun.wwid: lun for lun in luns}, empty=not luns)

    def rendering(kept: Mapping[str, str]) -> Rendered:
        return render_drop_ins(model, digest="d", tools_version=None, retained=kept)

    return DesiredState("d", rendering({}), model.enabled_wwids, True, empty=model.empty, rendering=rendering)


A, B, C = Lun("w1", "a"), Lun("w2", "b"), Lun("w3")


def test_only_aliases_in_use_are_retained() -> None:
    guard = FakeInUse(w1="swap", w3="mounted on /srv")
    verified = desired(A, B, C).rendered.files
    found, names = with_names_in_use(desired(B), verified, {"w3"}, guard)
    assert (guard.asked, names) == ({"w1": "a", "w3": "w3"}, {"w1": ("a", "swap"), "w3": ("w3", "mounted on /srv")})
    assert found.rendered.main.luns == {"w1": {"wwid": "w1", "alias": "a"}, "w2": {"wwid": "w2", "alias": "b"}, "w3": {"wwid": "w3"}}
    again = with_names_in_use(desired(B), found.rendered.files, {"w3"}, guard)
    assert again[0].rendered == found.rendered, "retained aliases remain retained"


def test_unused_and_configured_luns_are_not_retained() -> None:
    verified = desired(A, B).rendered.files
    for wanted, guard in ((desired(B), FakeInUse(w2="swap")), (desired(A, B), FakeInUse(w1="swap")), (desired(), FakeInUse())):
        assert with_names_in_use(wanted, verified, (), guard) == (wanted, {})


def hidden(rules: str, found: Map, listed: str = "") -> list[str]:
    live = DaemonSnapshot(7, EMPTY_CONF, Topology((found,)), parse_paths(listed))
    return [error.message for error in hidden_by_overrides(live, (), EMPTY_CONF, read_conf(f"blacklist {{\n{rules}\n}}\n"), ())]


ALL = 'device {\nvendor ".*"\nproduct ".*"\n}\nwwid ".*"\nproperty "DEVNAME"'


def test_no_rule_hides_a_map_without_paths() -> None:
    left = Map(uuid="361", name="left", vend="##", prod="##")
    assert hidden(ALL, left) == []
    (message,) = hidden(ALL, Map(uuid="361", name="used", path_groups=(PathGroup(paths=(DaemonPath(dev="sda", dev_t="8:0"),)),)))
    assert "361" in message


def test_a_product_rule_matches_when_the_release_also_prints_the_revision() -> None:
    rule = 'device {\nvendor "^LAB$"\nproduct "^DISK$"\n}'
    used = Map(uuid="361", name="used", vend="LAB", prod="DISK", path_groups=(PathGroup(paths=(DaemonPath(dev="sda", dev_t="8:0"),)),))
    for device in ("LAB,DISK", "LAB,DISK,4.0"):
        (message,) = hidden(rule, used, f"361|0:0:0:1|sda|64M|used|S|{device}\n")
        assert "361 (LAB DISK)" in message
