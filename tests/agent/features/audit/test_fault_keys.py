"""The keys of the faults in a multipath file never change, because acceptances store them and the IDs of warnings derive from them."""

from agent.features.audit.facts.files import _errors
from apply.config.checks.missed_luns import missed_models, missed_wwids
from apply.files.audit.ignored_lines import Dialect
from apply.syntax.reader import read_conf

BROKEN = """}
defaults { x
    failbak immediate
    failback
    no_path_retry often
    prio_args two words
    prio_args "open
    prio_args "closed" more
    getuid_callout /bin/true
    auto_resize never
    "quoted" value
}
stray value
blacklist {
    devnode "("
}
devices {
    device {
        vendor A
    }
}
overrides
{
"""
MISSED = """devices {
    device {
        vendor hp
        product lun
    }
}
multipaths {
    multipath {
        wwid naa.600a098038303053
    }
}
"""


def test_the_keys_of_released_versions_stay():
    root = read_conf(MISSED)
    keys = [fault.key for fault in _errors({"/etc/m.conf": BROKEN}, Dialect((0, 9, 4)))]
    keys += [miss.message for miss in missed_models(root.devices(), [], [("HP", "LUN")])]
    keys += [miss.message for miss in missed_wwids(root, ["3600a098038303053"], [])]
    assert keys == [
        "m.conf '}' has no matching '{'",
        "m.conf 'x' follows '{', but must be on a separate line",
        "m.conf multipathd ignores 'failbak' in the section defaults (did you mean failback?)",
        "m.conf 'failback' has no value",
        "m.conf no_path_retry cannot be 'often': it must be fail or queue or 0 or a whole number from 1 to 2147483647, "
        "so multipathd ignores it",
        "m.conf the value of 'prio_args' has several words. Put it in double quotes, or multipathd uses only the first word",
        "m.conf the closing quote is missing",
        "m.conf 'more' is not allowed after the closing quote",
        "m.conf multipath-tools 0.9.4 no longer supports getuid_callout and ignores it",
        "m.conf multipath-tools 0.9.4 ignores auto_resize, which needs 0.9.7",
        'm.conf a line cannot begin with "',
        "m.conf multipathd ignores 'stray' outside a section",
        "m.conf devnode is not a valid regular expression: a '(' is never closed",
        "m.conf multipathd ignores a device section without product",
        "m.conf '{' must follow 'overrides' on the same line",
        "m.conf the section 'overrides' is never closed",
        "m.conf a line cannot begin with {",
        'the device section for vendor "hp" and product "lun" matches no LUN, but a visible LUN reports vendor "HP" and product "LUN"',
        "the multipath section for naa.600a098038303053 matches no LUN, but a visible LUN has the WWID 3600a098038303053",
    ]
