"""The choice for `find_multipaths` that an installed drop-in records."""

import pytest

from apply.files.find_multipaths import written_choice
from apply.files.header import with_header
from apply.files.host_paths import HostPaths
from apply.files.main_file import MainFile
from apply.files.render import MAIN_DROP_IN


@pytest.mark.parametrize(
    ("defaults", "pinned"),
    [
        ({"user_friendly_names": "no", "find_multipaths": "strict"}, True),
        ({"user_friendly_names": "no"}, False),
        ({"recheck_wwid": "yes"}, None),
    ],
)
def test_the_remains_of_an_emptied_configuration_record_no_choice(tmp_path, defaults, pinned):
    paths = HostPaths(tmp_path, tmp_path)
    paths.conf_dir.mkdir()
    (paths.conf_dir / MAIN_DROP_IN).write_bytes(with_header(MainFile(defaults).text()))
    assert written_choice(paths) is pinned
