"""Filters and LVM's verdict on them. `tests/host/test_lvm_filters.py` checks this table against the real program."""

NAME = "mpatha"
CASES = [
    # The value in lvm.conf, and whether a map with that name passes. None means that LVM rejects the filter itself.
    (r'[ "a|/dev/mapper/mpath.*|", "r|.*|" ]', True),
    (r'[ "a|/dev/mapper/db|", "r|.*|" ]', False),
    (r'[ "r|/dev/mapper/|" ]', False),
    (r'[ "r|/dev/mapper/|", "a|.*|" ]', True),
    (r'[ "r|mpatha|", "a|mpatha|" ]', False),
    (r'[ "r|/dev/zd.*|" ]', True),
    (r'"r|^/dev/mapper/mpatha$|"', False),
    (r"[ 'r/^.dev.mapper.mpath$/' ]", True),
    (r'[ "r(dm-name-(db|mpath[a-c]+)$)" ]', False),
    (r'[ "r|db|mpatha|" ] # "a|.*|"', False),
    (r'[ "r[mpath[^a]$]", "r{mpath[c-a]x}" ]', True),
    (r'[ "r|mpath[c-a]x?$|" ]', False),
    (r'[ "r|mpatha{1}|" ]', True),
    (r'[ "r|/\dev/m\\apper/|" ]', False),
    (r'[ "r|mpath[[:alpha:]]|", "r|mpath\.|" ]', True),
    (r'[ "r|mpatha.$|" ]', True),
    (r'[ "r|mpatha[^a]|" ]', False),
    (r'[ "r|mpatha*+?a$|" ]', False),
    (r'[ "r|((.*)*)*nothing|" ]', True),
    (r'[ "x|.*|" ]', None),
    (r'[ "a|.*/" ]', None),
    (r'[ "a|(mpath|" ]', None),
]
