"""The value of `find_multipaths` in a host's own files, compared with the simulated multipathd's independent parser."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.files.find_multipaths import host_value, written_choice
from apply.files.header import with_header
from apply.files.host_paths import HostPaths
from apply.files.main_file import MainFile
from apply.files.render import MAIN_DROP_IN
from apply.simulated.conf.model import merge_config_files
from apply.simulated.conf.parser import parse_conf_file

WORDS = st.sampled_from(["no", "off", "0", "yes", "on", "1", "strict", "greedy", "smart", "sometimes", "No"])
LINES = st.builds(str.format, st.sampled_from(["find_multipaths {}", 'find_multipaths "{}"', "# find_multipaths {}"]), WORDS)
SECTIONS = st.builds(
    lambda name, lines: f"{name} {{\n" + "".join(f"\t{line}\n" for line in lines) + "}\n",
    st.sampled_from(["defaults", "defaults", "overrides"]),
    st.lists(LINES, max_size=3),
)


@given(st.lists(st.lists(SECTIONS, max_size=2).map("".join), max_size=3))
def test_the_value_is_the_one_that_multipathd_uses(texts: list[str]) -> None:
    files = {f"{number}.conf": text for number, text in enumerate(texts)}
    in_effect = merge_config_files([parse_conf_file(text.encode(), path) for path, text in files.items()]).find_multipaths
    value, source = host_value(files)
    assert {"no": "off", "yes": "on", "": "strict"}.get(value, value) == in_effect
    assert host_value({source: files.get(source, "")}) == (value, source)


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
