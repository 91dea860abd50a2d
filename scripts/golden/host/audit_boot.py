"""The cells in which a node reports whether its storage returns after a reboot."""

from collections.abc import Iterator

import msgspec

from apply.cells.audit.boot import (
    NOT_ALLOWED,
    RENAMED,
    UNLIMITED,
    BootFacts,
    BootLunFacts,
    GuestGroup,
    Login,
    Logins,
    LunGroup,
    Service,
    Start,
    Uplink,
)
from apply.cells.audit.facts import facts_cell

BOOT_FACTS = (
    BootFacts(
        daemons=[Service("multipathd.service", start) for start in Start],
        login_service=Service("open-iscsi.service", Start.ENABLED),
        logins=[
            Logins("10.0.1.10:3260", "default", state, "1", ["iqn.2001-05.com.example:a"]) for state in Login if state is not Login.LEADING
        ],
        initiator="iqn.2001-05.com.example:new",
        other_initiators=["iqn.2001-05.com.example:old"],
    ),
    BootLunFacts(
        groups=[LunGroup(60, NOT_ALLOWED, Uplink("eth1", ["eth2"]), ["3600a"]), LunGroup(UNLIMITED, luns=["3600b"])],
        guest_groups=[GuestGroup("vg", ["vg-root"], ["data"], ["3600a"])],
    ),
)
LEADING_AND_RENAMED = (
    BootFacts(logins=[Logins("10.0.1.10:3260", "default", Login.LEADING, targets=["iqn.2001-05.com.example:a"])]),
    BootLunFacts(groups=[LunGroup(60, RENAMED, luns=["3600a"])]),
)


def boot_fact_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    for facts in BOOT_FACTS:
        yield f"{facts.SUBJECT}.cell", msgspec.msgpack.encode(facts_cell(facts.SUBJECT, facts))
    for facts in LEADING_AND_RENAMED:
        yield f"more-{facts.SUBJECT}.cell", msgspec.msgpack.encode(facts_cell(facts.SUBJECT, facts))
