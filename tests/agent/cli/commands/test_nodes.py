"""`pathmesh node maps`: the paths of a map, and what they say where they differ."""

from agent.cli.commands.nodes import _describe_disk


def test_what_a_path_says_of_its_disk_is_shown_where_others_say_otherwise() -> None:
    assert _describe_disk({"id": "fc:a>b"}) == ""
    assert _describe_disk({"lun_number": 0}) == "LUN 0"
    told = {"lun_number": 9, "serial": "SN2\x1b", "product": "FlashArray", "size_bytes": 64 << 30}
    assert _describe_disk(told) == "LUN 9, serial number SN2\\x1b, FlashArray, 64 GiB"
