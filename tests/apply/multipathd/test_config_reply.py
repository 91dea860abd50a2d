"""The parser for the replies to `show config`, with the layout that the real daemon prints."""

import itertools

import pytest

from apply.multipathd.config_reply import UnreadableConfig, read_config_reply, with_devices_by_precedence
from apply.syntax.effective_value import array_settings
from scripts.hostlab.checks.dropin import check_files, why_not

DEFAULTS = "defaults {\n\tpolling_interval 7\n}\n"
LUNS = 'overrides {\n\tfailback 5\n}\nmultipaths {\n\tmultipath {\n\t\twwid "361"\n\t\tno_path_retry 9\n\t\t# alias "a"\n\t}\n}\n'
ENTRIES = ({"vendor": "ATA"}, {"product": "Disk }"}, {"vendor": "HP", "product": "LOGICAL"})


def devices(*entries):
    blocks = (f'\tdevice {{\n\t\tvendor "{vendor}"\n\t\tproduct ".*"\n\t\tno_path_retry {retry}\n\t}}\n' for vendor, retry in entries)
    return f"devices {{\n{''.join(blocks)}}}\n"


def written(entry):
    return "\tdevice {\n" + "".join(f'\t\t{keyword} "{value}"\n' for keyword, value in entry.items()) + "\t}\n"


def rules(root, section):
    return [device.values() for parent in root.sections(section) for device in parent.sections("device")]


@pytest.mark.skipif(bool(why := why_not()), reason=why or "it can be run")
@pytest.mark.parametrize("section", ["blacklist", "blacklist_exceptions"])
def test_entries_with_only_a_vendor_or_a_product_are_read_from_the_real_reply(section):
    for entries in [*itertools.permutations(ENTRIES, 1), *itertools.permutations(ENTRIES, 2), ENTRIES[::-1]]:
        text = f"{DEFAULTS}{section} {{\n{''.join(map(written, entries))}}}\n{LUNS}"
        root = read_config_reply(check_files({"multipath.conf": text.encode()}).effective)
        assert (root.luns()["361"]["no_path_retry"], root.merged("overrides")) == ("9", {"failback": "5"})
        looks_like_one_entry = entries == ENTRIES[:2]
        expected = [ENTRIES[0] | ENTRIES[1]] if looks_like_one_entry else list(entries)
        assert rules(root, section)[: len(expected)] == expected


def test_two_unbalanced_entries_do_not_cancel_out():
    blacklists = 'blacklist {\n\tdevice {\n\t\tvendor "ATA"\n}\nblacklist_exceptions {\n\t\tproduct "Disk"\n\t}\n}\n'
    root = read_config_reply(DEFAULTS + blacklists + LUNS)
    assert (rules(root, "blacklist"), rules(root, "blacklist_exceptions")) == ([{"vendor": "ATA"}], [{"product": "Disk"}])
    assert root.luns()["361"]["no_path_retry"] == "9"


@pytest.mark.parametrize(
    ("reply", "cause"),
    [
        ("", "unexpected end"),
        ("no configuration\n", "unexpected 'no'"),
        (LUNS, "no defaults section"),
        (DEFAULTS + LUNS[:-2], "unexpected end in the section 'multipaths'"),
        (DEFAULTS + 'devices {\n\tdevice {\n\t\tvendor "X"\n}\n' + LUNS, "unexpected 'device' in the section 'devices'"),
        (DEFAULTS + "overrides {\n\t\treservation_key 0x123\n\t}\n}\n", "unexpected 'reservation_key' in the section 'overrides'$"),
        (DEFAULTS + 'blacklist {\n\tdevices "x"\n}\n' + LUNS, "read as the beginning or the end of a section"),
    ],
)
def test_a_reply_is_read_completely_or_not_at_all(reply, cause):
    with pytest.raises(UnreadableConfig, match=cause):
        read_config_reply(reply)


def test_the_full_reply_decides_which_device_entry_wins():
    local = read_config_reply(DEFAULTS + devices((".*", 12), ("IBM", "queue")) + LUNS)
    full = DEFAULTS + devices(("NETAPP", 3), ("IBM", "queue"), (".*", 12)) + LUNS
    ordered = with_devices_by_precedence(local, full)
    assert array_settings(ordered, "IBM", "2145") == {"no_path_retry": "12"}
    assert (len(ordered.devices()), ordered.luns()) == (2, local.luns())
    with pytest.raises(UnreadableConfig):
        with_devices_by_precedence(local, "timeout\n")
