"""A simulated host with multipathd, for demonstrations and tests. To a client of its socket, it looks like the real daemon.

It implements the daemon's wire protocol and the exact output layout of multipath-tools 0.9.4, and the configuration language of the
chosen release. `conf.d`, `wwids` and `bindings` are in one directory, and the main file is beside it. Tests compare `show config` with the
real parsers of 0.9.4 and 0.11.1. `tests/apply/simulated/real_parser.py` lists the differences that they allow.

A TOML file describes the LUNs and paths that the host sees.
A LUN requires `wwid`, `vendor`, `product` and `size_bytes`, a guest `id`, a path `dev`, and a host port `wwpn` or
`address`. These are all fields, with their defaults and effects:

    release = "0.11.1"              # the multipath-tools release to simulate (see `releases`); default: 0.9.4 without its quirks
    backports = "recheck_wwid"      # keywords of later releases that it supports anyway, separated by spaces

    [[lun]]
    wwid = "360014050000000100004000800000000"
    vendor = "LAB"                  # product, rev: text; serial: text, empty if left out
    product = "SANDISK1"
    rev = "4.0"
    size_bytes = 67108864           # a positive multiple of 512
    hwhandler = "1 alua"            # "0" if left out
    rejected_checkers = "readsector0"  # the paths fail while one of these checkers (separated by spaces) is in effect;
                                    # with "1 alua" and `detect_checker yes`, the checker is tur
    open = true                     # a process has the map open, so it cannot be removed; false if left out
    mount = "/srv/data"             # the map is mounted there
    volume_group = "vmdata"         # the volume group that contains the volumes of the LUN's guests
    direct = "sda"                  # the users use this path device: they bypass an existing map, and prevent a new one
    removed = false                 # when set to true, the map is removed without the daemon's knowledge and is not recreated
    array_size_bytes = 134217728    # the array has resized the LUN; a path gets this size when it is rescanned or discovered
    needs_scan = false              # the array has just exported the LUN; its paths appear at the next scan
    unmapped = false                # the array has removed the LUN; its paths stay, fail, and answer "LUN not supported"
    reused_by = "3600140500000002"  # the array has given the LUN's number to this disk; the host keeps the old WWID until a rescan
    rescanned = false               # a program such as Proxmox VE scans right after each deletion, so that the device returns

    [[lun.guest]]
    id = 104
    type = "vm"                     # vm (the default) or ct for Proxmox VE, or libvirt
    name = "db1"                    # required for libvirt
    disk = "lv"                     # lv, thin or raw (the whole LUN); if left out: lv with a volume group, otherwise raw
    running = true                  # a stopped guest's volume is not open, and an lv of Proxmox VE is then inactive

    [[lun.path]]
    dev = "sda"                     # dev_t and lun_hex are derived if left out
    hcil = "0:0:1:1"                # if left out: path number, 0, 0, LUN number; `attachment` corrects the host and the target
    host_wwpn = "0x10000090fa000001"   # also host_wwnn, target_wwnn, target_wwpn, host_adapter; "[undef]" if left out
    protocol = "scsi:fcp"           # derived from the names if left out
    state = "ready"                 # ready (the default) ghost faulty failed disconnected offline shaky pending timeout delayed;
                                    # offline in the phase failed
    prio = 50                       # if left out: 1, and for ALUA 50 when ready and 1 when ghost
    marginal = false
    port_group = 1                  # the ALUA target port group; none if left out
    iops = 200                      # reads per second while the path is ready (see `tree.io_counters`); 0 if left out
    latency_ms = 100                # the duration of each read; 1 if left out
    errors_per_minute = 30          # also timeouts_per_minute: the growth of the SCSI counters; 0 if left out
    portal = "10.0.1.200:3260"      # the portal of an iSCSI path; none if left out
    fault = "unreachable"           # the evidence of why the path is down (see `tree.endpoints`); none if left out. Also: unavailable,
                                    # lun-refused, small-requests, and for iSCSI no-route, dropped, login-refused, no-iscsid
    phase = "blocked"               # blocked failed removed scanned handled mapped (see `lun_file.Phase`); mapped if left out

    [[host_port]]                   # optional facts about a port of the host (see `tree.ports`)
    wwpn = "0x10000090fa000001"     # or for iSCSI: address = "10.0.1.11" and interface = "eth1"
    pci = "0000:3b:00.0"            # ports that differ only in the last digit are on one adapter
    link = "up"                     # up (the default) or down
    fabric_name = "0x100000051e000001"
    physical = "0x10000090fa000009" # makes it a virtual port of the port with this WWPN or interface, which is hidden unless listed

A path stays in its phase until you edit the file. Give all paths of a remote port or session the same phase. When a remote port
returns, the host scans it, so deleted devices and newly exported LUNs appear.

| phase | remote port | iSCSI session | device | udev's record | multipathd lists |
|--|--|--|--|--|--|
| blocked | Blocked | FAILED | blocked | yes | active ready running |
| failed | Blocked | FREE | transport-offline | yes | failed faulty offline |
| removed | Not Present | none | none | no | nothing |
| scanned | Online | LOGGED_IN | running | no | nothing |
| handled | Online | LOGGED_IN | running | yes | nothing |
| mapped | Online | LOGGED_IN | running | yes | the path's state |

If a path's `host_adapter` is a PCI address, its `protocol` determines the adapter: a SAS adapter for "scsi:sas", a SATA controller for
"scsi:ata", and a MegaRAID adapter for a path without a transport. The volumes of a MegaRAID adapter are on channel 2.

The file is checked at each command and is read again if its time, size or inode changed. Rewrite it to simulate path failures,
removals, rescans and size changes. An unreadable file is logged and otherwise ignored. Added and removed paths are hot-plug events
and need no `reconfigure`.

Additional commands list, rescan, scan and delete the SCSI disks (see `scsi.commands`). A deleted disk returns at the next scan if the
array still exports it. A restart of the simulator undoes these commands.

If the socket is a file, the directory `<socket>.host` has the host's /sys, /proc and other files (see `tree.host`). Once any LUN has
`open`, `mount`, `volume_group` or a guest, an agent can see the users of all maps there. The simulator updates the directory before
each reply. A file that you add or overwrite stays until the simulator's own value for it changes. Disks, maps and udev's records appear
once the file has a user, a `portal`, a `port_group`, `iops`, a local adapter, a fault of a device, or a path that is blocked, scanned or
handled. Each host port and each session is one SCSI host. The audit examines the logins of the next boot if you add `etc/iscsi`.

Failures caused by a command take precedence over the file and survive `reconfigure`. `fail path` lasts until `reinstate path`, and
`del path` lasts until `add path`. Two LUNs with the same WWID are merged silently, as in the real daemon.

Root and the user that runs the simulator may send any command. Other users may only send listing commands.

The following are deliberately not simulated:

- Built-in device entries for other arrays than the demo's (see `conf.dialect`).
- The effect of a prioritizer or a hardware handler that is configured. The LUN file decides a path's priority and a map's handler.
- `auto_resize`, and back-references in regular expressions.
- NVMe and udev properties.
- Files in other places. `wwids_file` and `bindings_file` are shown but not followed.
- The reload loop that the real daemon enters for an alias with characters that device-mapper mangles.
"""
