"""The values that configured LUNs get from the host's own files."""

from apply.cells.local_values import LocalValue
from apply.config.model import Lun
from apply.files.host_paths import HostPaths
from apply.reconcile.maps.local_values import find_local_values
from tests.apply.reconcile.maps.fake_daemon import make_map, make_snapshot
from tests.apply.reconcile.restartable_host import A, desired


def test_a_local_value_is_reported_unless_the_lun_has_its_own(tmp_path):
    paths = HostPaths(tmp_path / "multipath", tmp_path / "state")
    text = f"multipaths {{\nmultipath {{\nwwid {A}\nno_path_retry 7\nfailback manual\n}}\n}}\n"
    paths.main_conf.write_text(text)
    rendered = desired(Lun(A, options={"failback": "manual"})).rendered
    values = find_local_values(make_snapshot(make_map(), config=text), rendered, paths)
    assert values == (LocalValue(str(paths.main_conf), "no_path_retry", "7", (A,)),)
