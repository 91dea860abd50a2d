"""The commands whose step needs a role."""

import re

LOSES_DATA = re.compile(
    r"`(?:pathmesh (?:lun retire [^`]*--(?:dead|with-volumes)|apply [^`]*--force)|multipathd disablequeueing |dmsetup message"
    r"|fuser --kill |virsh (?:--connect \S+ )?(?:destroy|detach-disk) )"
)
"""The commands that discard data or writes. `test_hint_programs.py` lists all other commands as harmless."""
ACCEPT = "`pathmesh accept ID "
