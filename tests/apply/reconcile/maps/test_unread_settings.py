"""The blacklist rules on disk that the running multipathd has not read."""

import pytest

from apply.files.host_paths import HostPaths
from apply.reconcile.maps.unread_settings import unread_settings
from tests.apply.reconcile.maps.fake_daemon import make_map, make_snapshot

RULE = 'blacklist {\nprotocol "scsi:fcp"\n}\n'


@pytest.mark.parametrize("loaded", ["", RULE])
def test_a_rule_that_cannot_be_evaluated_is_reported_until_the_daemon_has_read_it(tmp_path, loaded):
    paths = HostPaths(tmp_path / "multipath", tmp_path / "state")
    paths.main_conf.write_text(RULE)
    assert unread_settings(make_snapshot(make_map(), config=loaded), paths).rule == ("" if loaded else f"{paths.main_conf}:2")
