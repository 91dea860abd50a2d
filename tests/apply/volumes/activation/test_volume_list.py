"""The list that keeps one host from autoactivating some volumes."""

import subprocess

from hypothesis import given
from hypothesis import strategies as st

from apply.cells.storage import VolumeList
from apply.volumes.activation.list_step import SETTING, list_step
from apply.volumes.activation.volume_list import list_without
from apply.volumes.lvm_settings import parse_settings

NAMES = [f"{group}/{volume}" for group in ("root", "san") for volume in "abc"]
ENTRIES = [*NAMES, "root", "san", "absent", "@x", "@y"]


def allowed(entries, volumes):
    return {name for name, tags in volumes.items() if entries is None or {name, name.split("/")[0], *(f"@{t}" for t in tags)} & {*entries}}


@given(
    st.fixed_dictionaries({name: st.sets(st.sampled_from("xy")) for name in NAMES}),
    st.sets(st.sampled_from(NAMES)),
    st.none() | st.lists(st.sampled_from(ENTRIES)),
)
def test_the_list_drops_exactly_the_unwanted_volumes(volumes, unwanted, present):
    result = list_without(unwanted, volumes, ["absent"], present)
    assert allowed(result.entries, volumes) == allowed(present, volumes) - unwanted
    assert ("absent" in result.entries) == (present is None or "absent" in present)
    assert result.replaces == (present is not None)


def test_no_list_is_guessed_from_the_tags_of_the_host():
    assert list_without(["san/a"], {"san/a": ["x"], "root/a": ["y"]}, [], ["@*"]) is None
    assert "but not san" in list_step("n2", None, ["san"])


def test_the_command_adds_one_list_to_the_file(tmp_path):
    file = tmp_path / "lvmlocal.conf"
    file.write_text("local {\n} # no line feed")
    command = list_step("n2", VolumeList(["root", "san/a"]), ["san"]).split("`")[1].replace("/etc/lvm", str(tmp_path))
    for _ in range(2):
        subprocess.run(["bash", "-c", f"lvmconfig() {{ grep -q volume_list {file}; }}; {command}"], check=True)
    assert parse_settings(file.read_text()) == {SETTING: ["root", "san/a"]}
    assert file.read_text().count("volume_list") == 1


def test_a_present_list_is_replaced_by_hand_because_the_command_would_keep_it():
    step = list_step("n2", VolumeList(["root"], replaces=True), ["san"])
    assert 'auto_activation_volume_list = ["root"]' in step and "in place of the present list" in step and ">>" not in step
