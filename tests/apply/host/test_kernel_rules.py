"""Only the readers of the kernel build paths below /sys and /proc."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
OWNERS = ("apply/host/", "apply/volumes/inventory/")
WRITERS = ("apply/simulated/", "agent/demo/")
"""They write the files of simulated hosts."""
UNRELATED = {
    "agent/base/systemd.py": "/proc/self/coredump_filter",
    "agent/cli/running_demo.py": "/proc/net/unix",
    "apply/multipathd/socket_activation.py": "/net/unix",
    "agent/cluster/view/expiry/timers.py": "/boot_id",
    "apply/tasks/retire/steps.py": "/boot_id",
    "apply/files/root_device.py": "proc/cmdline",
    "apply/multipathd/facts.py": "proc/cmdline",
    "apply/tasks/inspection/boot_files.py": "proc/cmdline",
    "apply/volumes/boot/iscsi_settings.py": "proc/cmdline",
}
"""The reads that do not concern storage devices: each module with the end of the one path that it may build."""

_BELOW_THE_KERNEL = re.compile(r"(?:^|(?<!/dev)/)(?:sys|proc|class|block)/|\{[^{}]*(?:sysfs|proc\b|device\.directory)[^{}]*\}/")
"""A path through a mount point, through a top directory of sysfs, or from a variable that is named after one. /dev/block is udev's."""
_WORDS = re.compile(r"sys\b|sysfs|proc\b|\bclass/|\"class\"|block[/\"]|\.directory")


def kernel_paths(node: ast.AST) -> Iterator[str]:
    """Yield the paths below /sys and /proc that the code builds, with `{variable}` for unknown parts. Prose and hints do not count."""
    match node:
        case ast.Call(ast.Name("shell_command")):
            return
        case ast.Constant(str()) | ast.JoinedStr() | ast.BinOp(op=ast.Div()) | ast.Call(ast.Attribute(attr="joinpath" | "glob")):
            path = _template(node)
            if " " not in path and _BELOW_THE_KERNEL.search(path):
                yield path
                return
            if isinstance(node, ast.JoinedStr):
                yield from (path for part in node.values if isinstance(part, ast.FormattedValue) for path in kernel_paths(part))
                return
    for child in ast.iter_child_nodes(node):
        yield from kernel_paths(child)


def _template(node: ast.AST) -> str:
    match node:
        case ast.Constant(str(text)):
            return text
        case ast.JoinedStr(parts):
            return "".join(map(_template, parts))
        case ast.FormattedValue(value) | ast.Call(ast.Name("Path"), [value]):
            return _template(value)
        case ast.BinOp(left, ast.Div(), right):
            return f"{_template(left)}/{_template(right)}"
        case ast.Call(ast.Attribute(directory, "joinpath" | "glob"), parts):
            return "/".join(map(_template, (directory, *parts)))
    return "{" + re.sub(r"[ {}/]", "", ast.unparse(node)) + "}"


@pytest.mark.parametrize(
    "source",
    [
        'open("/sys/block/sda/size")',
        'root / "sys" / "block"',
        'Path("/proc") / pid',
        'root.glob("sys/firmware/*")',
        'read(f"{root}/proc/{pid}/stat")',
        'self._sysfs.root / "module"',
        "sysfs.joinpath(name)",
        'f"class/fc_host/{host}"',
        'root / device.directory / "stat"',
        """f"It is {read(root / 'sys/block' / dev)} now\"""",
    ],
)
def test_the_scan_finds_a_path(source: str) -> None:
    assert len(list(kernel_paths(ast.parse(source)))) == 1


@pytest.mark.parametrize(
    "source",
    ['fc.host_ports(root / "sys")', '"Look into /sys/block for the disk"', 'shell_command("tee", f"/sys/block/{dev}/x")', 'path["class"]'],
)
def test_the_scan_accepts_mount_points_prose_and_hints(source: str) -> None:
    assert not list(kernel_paths(ast.parse(source)))


@pytest.mark.slow
def test_only_the_readers_build_paths_below_sys_and_proc() -> None:
    forbidden, excepted = [], set()
    for file in sorted(file for package in ("agent", "apply", "gossip", "store") for file in (ROOT / package).rglob("*.py")):
        name, source = str(file.relative_to(ROOT)), file.read_text()
        if name.startswith((*OWNERS, *WRITERS)) or not _WORDS.search(source):
            continue
        for path in kernel_paths(ast.parse(source)):
            if name in UNRELATED and path.endswith(UNRELATED[name]):
                excepted.add(name)
            else:
                forbidden.append(f"{name}: {path}")
    assert not forbidden, "Call a reader in apply/host/kernel instead:\n" + "\n".join(forbidden)
    assert excepted == UNRELATED.keys(), "Remove the exceptions that are no longer needed"
