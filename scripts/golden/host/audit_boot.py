"""The cells in which a node reports whether its storage returns after a reboot."""

from apply.cells.audit.boot import (
    NOT_ALLOWED,
    PROXMOX,
    RENAMED,
    UNLIMITED,
    BootFacts,
    BootLunFacts,
    GuestGroup,
    Login,
    Logins,
    LunGroup,
    Service,
    SharedGroupFacts,
    Start,
)
from apply.cells.audit.boot_disks import DiskClaimFacts, InitramfsFacts
from apply.cells.audit.facts import Facts
from apply.cells.audit.iscsid import IscsidFacts

BOOT_FACTS = (
    BootFacts(
        daemons=[Service("multipathd.service", start) for start in Start],
        login_service=Service("open-iscsi.service", Start.ENABLED),
        logins=[
            Logins("10.0.1.10:3260", "default", state, "1", ["iqn.2001-05.com.example:a"])
            for state in Login
            if state not in (Login.LEADING, Login.NO_DEVICE)
        ],
        initiator="iqn.2001-05.com.example:new",
        other_initiators=["iqn.2001-05.com.example:old"],
    ),
    BootLunFacts(
        groups=[LunGroup(60, NOT_ALLOWED, ["3600a"]), LunGroup(UNLIMITED, luns=["3600b"])],
        guest_groups=[GuestGroup("vg", ["vg-root"], ["data"], ["3600a"])],
    ),
)
BOOT_SAMPLES: dict[str, Facts] = {
    "boot": BOOT_FACTS[0],
    "boot-luns": BOOT_FACTS[1],
    "more-boot": BootFacts(logins=[Logins("10.0.1.10:3260", "default", Login.LEADING, targets=["iqn.2001-05.com.example:a"])]),
    "more-boot-luns": BootLunFacts(groups=[LunGroup(60, RENAMED, luns=["3600a"])]),
    "no-device": BootFacts(logins=[Logins("10.0.1.10:3260", "if1", Login.NO_DEVICE, targets=["iqn.2001-05.com.example:a"])]),
    "unused-interface": BootLunFacts(groups=[LunGroup(60, luns=["3600a"])]),
    "session-users": BootFacts(
        logins=[
            Logins("10.0.1.10:3260", "default", Login.MANUAL, targets=["iqn.2001-05.com.example:a"], owner=PROXMOX, in_fstab=True),
            Logins("10.0.1.10:3260", "default", Login.MANUAL, targets=["iqn.2001-05.com.example:b"], guests=["VM 100"]),
        ],
        guests_unknown="",
    ),
    "boot-claims": DiskClaimFacts(["3600a", "3600b", "3600c"], ["3600a"], ["3600b"], ["3600c"], strict=False),
    "initramfs": InitramfsFacts(True, ["initramfs-stale: /boot/initrd.img-6.1 contains an outdated allow-list (wwids)"]),
    "iscsi-luns": BootLunFacts(groups=[LunGroup(60, luns=["3600a"], only_iscsi=True)]),
    "spare-sessions": BootLunFacts([LunGroup(60, luns=["3600a"], only_iscsi=True, spare_sources=("10.0.2.11",))], platform="Kubernetes"),
    "examined-groups": SharedGroupFacts(examined=2),
    "iscsid": IscsidFacts(2, stopped=True, firmware_portals=["10.0.3.10:3260"]),
}
