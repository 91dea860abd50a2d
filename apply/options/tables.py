"""The option tables: the options that each kind of section accepts, and the refused options with their reasons."""

import re
from collections.abc import Mapping

from apply.options.multipath import DEFAULTS_ONLY, PER_MAP, option_table
from apply.options.option import Omitted, Option, OptionGroup, Scope, StorageType
from apply.options.portals import CONNECTABLE_SUBSYSTEM, DEFAULT_WAIT_SECONDS, NVME_PORT, SUBSYSTEM_NAME, TARGET_NAME, PortalList
from apply.options.values import NODE_NAME_PATTERN, WWID_IN_LISTS, Choice, Comment, Integer, NameList, NumericFlag, PatternText, YesNo
from apply.options.wwid import AliasType
from store.replica.feature_level import NVMEOF_LEVEL


def _merge_by_group(*tables: Mapping[str, Option]) -> dict[str, Option]:
    """Merge the tables and sort the options by group. Within a group, the order of the tables is preserved."""
    options = [option for source in tables for option in source.values()]
    return {option.name: option for group in OptionGroup for option in options if option.group is group}


_NODES = NameList("node names", NODE_NAME_PATTERN)
_EXPECTED = Integer(1, 64, ("auto", "none"), unit="paths")
_COMMENT = Option("comment", Comment(), note="a free-text description", rendered=False)

_DEFAULTS_META = option_table(
    OptionGroup.EXPECTATIONS,
    _COMMENT,
    Option("min-paths", Integer(1, 64, unit="paths"), "2", "a LUN with fewer usable paths is degraded", rendered=False),
    Option(
        "expected-paths", _EXPECTED, "auto", "the number of paths that each node should have; auto uses the learned paths", rendered=False
    ),
    Option(
        "learn-window",
        Integer(0, 604800, unit="seconds"),
        "600",
        "how long a path must be usable before it is expected; 0 means immediately, and also turns off the grace period after a boot",
        rendered=False,
    ),
    Option(
        "forget-after",
        Integer(0, 3650, unit="days"),
        "0",
        "how long a lost path remains expected while the LUN has other paths; 0 means forever",
        rendered=False,
    ),
)

_WWID_META = option_table(
    OptionGroup.EXPECTATIONS,
    Option("alias", AliasType(), note="the name of the map; the default is the WWID"),
    _COMMENT,
    Option("disable", NumericFlag(), "0", "1 keeps the section, but leaves the LUN out of the allow-list", rendered=False),
    Option("nodes", _NODES, note="the nodes that should have the LUN; by default, Pathmesh determines them automatically", rendered=False),
    Option("min-paths", Integer(1, 64, unit="paths"), note="overrides min-paths in the defaults", rendered=False),
    Option(
        "expected-paths",
        _EXPECTED,
        "auto",
        "overrides expected-paths in the defaults; auto uses the value from the defaults",
        rendered=False,
    ),
)

_STORAGE = option_table(
    OptionGroup.STORAGE,
    _COMMENT,
    Option("disable", NumericFlag(), "0", "1 keeps the section, but no node is expected to have the storage", rendered=False),
    Option("nodes", _NODES, note="the nodes that have the storage; the default is all nodes", rendered=False),
)

_YES = {"yes": "1", "on": "1", "true": "1"}
_ALWAYS_MAPS = Option("multipath", Choice(("1",), _YES), "1", "the storage's volumes are always multipath maps", rendered=False)
_MAPS = option_table(
    OptionGroup.STORAGE,
    Option("content", Choice(("images", "none")), "images", "images allows guests to use the storage's LUNs as disks", rendered=False),
    Option("shared", Choice(("1",), _YES), "1", "this type of storage is always shared", rendered=False),
    Option("wwids", NameList("WWIDs", WWID_IN_LISTS), note="restricts the storage to these LUNs; the default is all LUNs", rendered=False),
)

OPTION_TABLES: Mapping[Scope, Mapping[str, Option]] = {
    Scope.DEFAULTS: _merge_by_group(_DEFAULTS_META, PER_MAP, DEFAULTS_ONLY),
    Scope.WWID: _merge_by_group(_WWID_META, PER_MAP),
    Scope.MULTIPATH: _STORAGE | _MAPS,
    Scope.ISCSI: _STORAGE
    | _MAPS
    | option_table(
        OptionGroup.STORAGE,
        Option(
            "portals",
            PortalList(),
            note="the target's portals; every LUN is expected to have one path through each portal",
            rendered=False,
            required=True,
        ),
        Option(
            "target",
            PatternText("an iSCSI target name, such as iqn.2001-05.com.example:san", TARGET_NAME),
            note="the name of the iSCSI target, which is the same for all portals",
            rendered=False,
            required=True,
        ),
        Option("login", YesNo(), "no", "yes makes the storage's nodes log in to all portals automatically", rendered=False),
        Option(
            "ifaces",
            NameList("open-iscsi interface names", re.compile(r"[A-Za-z0-9][A-Za-z0-9._:-]{0,63}")),
            "default",
            "the interfaces to log in through; a session is expected from each interface to each portal",
            rendered=False,
        ),
        Option(
            "multipath",
            NumericFlag(),
            "0",
            "1 means that the volumes are multipath maps, which other storages can use as their base",
            rendered=False,
        ),
    ),
    Scope.FC: _STORAGE | _MAPS | option_table(OptionGroup.STORAGE, _ALWAYS_MAPS),
    Scope.NVME: _STORAGE
    | _MAPS
    | option_table(
        OptionGroup.STORAGE,
        _ALWAYS_MAPS,
        Option(
            "subnqn", NameList("NVMe subsystem names", SUBSYSTEM_NAME), note="the array's subsystems, for information only", rendered=False
        ),
    ),
    Scope.NVMEOF: _STORAGE
    | option_table(
        OptionGroup.STORAGE,
        Option(
            "subsysnqn",
            PatternText("the NQN of a subsystem with namespaces, such as nqn.2014-08.com.example:san", CONNECTABLE_SUBSYSTEM),
            note="the name of the NVMe subsystem, which is the same for all portals",
            rendered=False,
            required=True,
        ),
        Option(
            "portals",
            PortalList(NVME_PORT),
            note="the subsystem's TCP portals; each node is expected to have a controller for each portal",
            rendered=False,
            required=True,
        ),
        Option("connect", YesNo(), "no", "yes makes the storage's nodes connect to all portals automatically", rendered=False),
        Option(
            "fast-io-fail-tmo",
            Integer(0, 86400, ("off",), {"-1": "off"}, unit="seconds"),
            str(DEFAULT_WAIT_SECONDS),
            "with connect=yes, how long I/O waits without a path before it fails; off means forever",
            rendered=False,
        ),
    ),
    Scope.LVM: _STORAGE
    | option_table(
        OptionGroup.STORAGE,
        Option(
            "vgname",
            PatternText("the name of a volume group", re.compile(r"(?!\.{1,2}$)[a-zA-Z0-9+_.][a-zA-Z0-9+_.-]{0,126}")),
            note="the name of the volume group in LVM",
            rendered=False,
            required=True,
        ),
        Option(
            "base",
            PatternText(
                "a volume of another storage, '<storage>:<volume>'",
                re.compile(r"[a-zA-Z][a-zA-Z0-9._-]*[a-zA-Z0-9]:[!-~]+"),
            ),
            note="the volume that contains the volume group; for a LUN or a namespace, use '<storage>:<WWID>'",
            rendered=False,
        ),
        Option(
            "content",
            NameList("images, rootdir, none", re.compile("images|rootdir|none")),
            note="the allowed content: virtual machine disks (images) or container file systems (rootdir)",
            rendered=False,
        ),
        Option(
            "shared",
            NumericFlag(),
            "0",
            "1 means that the storage's nodes share one volume group; 0 means that each has its own",
            rendered=False,
        ),
    ),
}

OPTIONS_BY_KEYWORD: Mapping[str, Option] = {option.keyword: option for option in OPTION_TABLES[Scope.DEFAULTS].values() if option.rendered}
"""The options that are written to multipath.conf. Those of a LUN are a subset, apart from its alias."""

STORAGE_TYPE_INFO: Mapping[Scope, StorageType] = {
    Scope.MULTIPATH: StorageType("A storage whose volumes are LUNs: `pathmesh storage add multipath ID`.", offers_maps=True),
    Scope.ISCSI: StorageType(
        "An iSCSI target: `pathmesh storage add iscsi ID target=IQN portals=ADDRESS,…`. "
        "See [Set up iSCSI](../how-to/iscsi-and-lvm.md#set-up-iscsi)."
    ),
    Scope.FC: StorageType("LUNs that are connected over Fibre Channel: `pathmesh storage add fc ID`.", offers_maps=True),
    Scope.NVME: StorageType("NVMe namespaces whose paths multipathd manages: `pathmesh storage add nvme ID`.", offers_maps=True),
    Scope.NVMEOF: StorageType(
        "An NVMe/TCP subsystem: `pathmesh storage add nvmeof ID subsysnqn=NQN portals=ADDRESS,…`. See [NVMe](../how-to/nvme.md).",
        level=NVMEOF_LEVEL,
    ),
    Scope.LVM: StorageType("An LVM volume group: `pathmesh storage add lvm ID vgname=VG`."),
}
"""The supported storage types."""

PINNED: Mapping[str, str] = {"find-multipaths": "strict", "user-friendly-names": "no"}
"""Options that the configuration cannot change. A single node can leave `find-multipaths` to its host (`apply.files.find_multipaths`)."""

_IDENTITY = Omitted("refused-option", "all nodes must derive the WWID of a device in the same way")
_FILES = Omitted("refused-option", "Pathmesh does not support moving the files of multipath-tools")
_IGNORED = Omitted("refused-option", "multipath-tools ignores it")
_NO_EFFECT = Omitted("refused-option", "it has no effect on kernels since 4.6, and newer multipath-tools versions warn about it")
_ALWAYS_ON = Omitted("refused-option", "it has no effect on kernels since 4.3")
_ACCESS = Omitted("refused-option", "access to maps is controlled by udev rules")
_MARGINAL = Omitted("refused-option", "it is superseded", "Use the marginal-path-* options")
_DEVICE = Omitted("refused-option", "it is specific to a device model", "Set it in a devices { device { } } section of the overrides")

REFUSED_OPTIONS: Mapping[str, Omitted] = {
    "find-multipaths": Omitted(
        "pinned-option",
        "it is 'strict', except on a node that keeps its host's own value",
        'To keep the value of a host, set multipath.find_multipaths = "host" on that node',
    ),
    "user-friendly-names": Omitted("pinned-option", "it is always 'no', so that all nodes select and name devices in the same way"),
    **dict.fromkeys(("uid-attribute", "uid-attrs", "getuid-callout"), _IDENTITY),
    **dict.fromkeys(("bindings-file", "wwids-file", "prkeys-file", "config-dir", "multipath-dir"), _FILES),
    **dict.fromkeys(("pg-timeout", "disable-changed-wwids"), _IGNORED),
    **dict.fromkeys(("rr-min-io", "rr-min-io-rq", "rr-weight"), _NO_EFFECT),
    **dict.fromkeys(("delay-watch-checks", "delay-wait-checks"), _MARGINAL),
    **dict.fromkeys(("mode", "uid", "gid"), _ACCESS),
    **dict.fromkeys(("hardware-handler", "vpd-vendor", "vendor", "product", "revision", "product-blacklist"), _DEVICE),
    "alias-prefix": Omitted("refused-option", "maps are named by WWID or alias, never by a prefix and a letter"),
    "retain-attached-hw-handler": _ALWAYS_ON,
    "wwid": Omitted("refused-option", "the WWID is the name of a LUN's section", "Run `pathmesh lun add WWID`"),
    "checker": Omitted("refused-option", "it is an old name for path-checker and is read as that option"),
}
"""Options of multipath.conf that no section accepts."""

INEFFECTIVE_OPTIONS = frozenset(name for name, refusal in REFUSED_OPTIONS.items() if refusal in (_IGNORED, _NO_EFFECT, _ALWAYS_ON))
"""The refused options without which a host behaves the same."""

_PER_DEVICE = frozenset(
    {"path-checker", "fast-io-fail-tmo", "dev-loss-tmo", "eh-deadline", "detect-prio", "detect-checker"}
    | {"detect-pgpolicy", "detect-pgpolicy-use-tpg", "recheck-wwid", "all-tg-pt"}
)


def _per_lun_refusal(option: Option) -> Omitted:
    if not option.rendered:
        return Omitted("not-per-lun", "it applies to all LUNs", "Set it in the defaults")
    hint = "Set it in the defaults for all LUNs"
    if option.name in _PER_DEVICE:
        hint += ", or in a devices { } or overrides { } section of the overrides"
    return Omitted("not-per-lun", f"multipathd does not support {option.name} for individual maps", hint)


REFUSED_PER_LUN: Mapping[str, Omitted] = {
    name: _per_lun_refusal(option) for name, option in OPTION_TABLES[Scope.DEFAULTS].items() if name not in OPTION_TABLES[Scope.WWID]
}
"""Options of `defaults` that cannot be set for a single LUN."""
