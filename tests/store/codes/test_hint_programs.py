"""Every command that Pathmesh prints is classified as harmless or as losing data. The next step of a problem has only harmless ones.

If this test fails for a new command, add it to `HARMLESS` here or to `LOSES_DATA` in `markers.py`.
"""

import ast
import re
from pathlib import Path

import pytest

from store.codes.hints import commands_in
from tests.store.codes.markers import LOSES_DATA

ROOT = Path(__file__).parents[3]
HARMLESS = {
    # Programs that only read, or that install, enable or start something.
    **dict.fromkeys(
        ("dmesg", "getent", "grep", "journalctl", "lsblk", "lsvdisk", "lvs", "ping", "printf", "pvs", "ss", "ssh", "ulimit"), ""
    ),
    **dict.fromkeys(("vgs", "cat", "chmod", "chown", "dracut", "modprobe", "mount", "mpathconf", "update-initramfs"), ""),
    **dict.fromkeys(("apt", "uv", "pipx"), "install|pip install|inject"),
    "systemctl": "cat|daemon-reload|disable|edit|enable|restart|start|status|stop|unmask|X pathmesh",
    "systemd-analyze": "verify",
    "udevadm": "info|settle|trigger",
    "zpool": "set cachefile=",
    "ip": "link set dev",
    "kpartx": "-u",
    "partx": "--update",
    "for": r"d in /sys/block/sd\*; do grep ",
    "sg_readcap": "",
    "cryptsetup": "open --test-passphrase",
    "mdadm": "--detail",
    "ifquery": "",
    "ifup": "--no-act",
    "netplan": "get",
    "o2cb": "list-clusters",
    "nmcli": "--offline|connection modify",
    "lvm": "lvmdevices",
    "lvmconfig": "X$",
    "lvmdevices": "--adddev",
    "perl": "-MPVE::",
    "pvesm": "set|status",
    "iscsiadm": "-m iface|-m node|-m session --rescan",
    # Commands that write out pending data first, or refuse a device that is in use.
    "e2fsck": "-p",
    "losetup": "--detach",
    "swapoff": "",
    "umount": "--all-targets",
    "vgchange": "--activate n",
    "virsh": "edit|managedsave$|shutdown",
    "dmsetup": "info|remove($| --retry| -- )|resume|suspend|table",
    "multipath": "-[adftw]|-ll|1$|WWID$",
    "multipathd": "add|del map|reconfigure|reload|resize|restorequeueing|setprkey|show|switch",
    "fuser": "-v|X$|FILE$",
    # Changes of files and of paths that leave the data on a LUN as it is.
    **dict.fromkeys(("echo", "mv", "sed", "tee"), ""),
    "mpathpersist": "--in|--out --register-ignore",
    "nvme": "config convert$|connect|disconnect|discover|id-ns|list-subsys|ns-rescan",
    "pathmesh": "(?!lun retire .*--(?!dry-run)|.*--force)",
}
"""By program, a pattern for the start of its harmless arguments. X is a variable part."""
NO_PROGRAMS = {
    *("ctrl_loss_tmo", "detect_prio", "failback", "find_multipaths", "option", "path_grouping_policy", "prio", "proxy_set_header"),
    *("recheck_wwid", "uid_attribute"),
    *(
        "pathmesh_up",
        "recheck-wwid",
        "type",
        "i/o",
        "link-down",
        "del",
        "resize",
        "show",
        "incidents",
        "lun",
        "ok-to-stop",
        "overrides",
        "san",
        "storage",
    ),
}
"""The first words of settings, of states, and of subcommands that a text mentions without their program."""


def texts_of(tree):
    """Yield the strings of a module, without its docstrings, and the commands that it builds."""
    nodes = list(ast.walk(tree))
    skipped = {id(node.value) for node in nodes if isinstance(node, ast.Expr)}
    skipped |= {id(part) for node in nodes if isinstance(node, ast.JoinedStr) for part in node.values}
    calls = [node for node in nodes if isinstance(node, ast.Call) and getattr(node.func, "attr", "") == "compile"]
    skipped |= {id(part) for call in calls if ast.unparse(call.func) == "re.compile" for part in call.args}

    def words(parts):
        return [str(part.value) if isinstance(part, ast.Constant) else "X" for part in parts]

    for node in (node for node in nodes if id(node) not in skipped):
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.value
        elif isinstance(node, ast.JoinedStr):
            yield "".join(words(node.values))
        elif isinstance(node, ast.Call) and getattr(node.func, "id", "") == "shell_command":
            yield f"`{' '.join(words(node.args))}`"


def printed_commands():
    files = (file for package in ("agent", "apply", "gossip", "store") for file in (ROOT / package).rglob("*.py"))
    sources = (source for source in map(Path.read_text, files) if "`" in source or "shell_command" in source)
    lines = {line for source in sources for text in texts_of(ast.parse(source)) for line in commands_in(text)}
    return {command for line in lines for command in re.split(r" (?:&&|\|) ", line) if re.match(r"[a-z][\w./-]* (?!=)", command)}


def classes_of(command):
    program, _, arguments = command.partition(" ")
    is_harmless = program in NO_PROGRAMS or (program in HARMLESS and re.match(HARMLESS[program], arguments))
    return ["harmless"] * bool(is_harmless) + ["loses data"] * bool(LOSES_DATA.match(f"`{command}`"))


@pytest.mark.slow
def test_every_printed_command_has_exactly_one_class():
    commands = printed_commands()
    assert len(commands) > 200
    assert sorted(command for command in commands if len(classes_of(command)) != 1) == []


@pytest.mark.parametrize("command", ["wipefs -a X", "dmsetup remove --force X", "pathmesh lun retire X --new", "multipath -F"])
def test_an_unknown_command_has_no_class(command):
    assert classes_of(command) == []
