"""The checks of `pathmesh doctor` that read files. They run in a thread, so that the rest is reported while a disk hangs."""

import asyncio
import shutil
from collections.abc import Collection, Iterator
from typing import NamedTuple

from agent.base.settings.file import DEFAULT_PATH, load_settings
from agent.base.settings.notify_file import notify_findings
from agent.base.settings.warnings import settings_findings
from agent.node import Node
from agent.reports.own_node.unit_check import unit_findings
from apply.config import recheck_wwid
from apply.config.expected_portals import is_enabled_on
from apply.config.model import Model
from apply.host.sandbox import ISCSI_DIRECTORIES, KEYS_DIRECTORY, LVM_DIRECTORIES, blocked_directories, describe_blocked
from apply.options.option import Scope
from store.codes.cluster import DISK_LOW
from store.codes.finding import Finding, finding
from store.codes.host import DISK_HANGS, EARLIER_FILES, SETTINGS_CHANGED
from store.codes.multipath_options import RECHECK_WWID_OFF
from store.codes.node_lifecycle import DIRECTORY_BLOCKED
from store.errors import PathmeshError
from store.replica.feature_level import BACKPORTS_LEVEL
from store.threads import WorkerThread

MIN_FREE_DISK_BYTES = 256 * 2**20
FILE_CHECK_SECONDS = 5.0

_thread = WorkerThread("file-checks", may_hang=True)


class FileChecks(NamedTuple):
    """The results, divided as in the report."""

    findings: list[Finding]
    recommendations: list[Finding]


async def check_files(node: Node) -> FileChecks:
    """Run the checks. If they hang, that is the only finding."""
    model = node.view.config.model
    backports = node.view.node_facts(node.identity.name).backports or ()

    def check() -> FileChecks:
        findings = [*_check_free_space(node), *notify_findings(node.settings), *_check_directories(node, model)]
        advice = [*settings_findings(node.settings), *_multipath_recommendations(node, model, backports), *_check_settings_file(node)]
        return FileChecks(findings, [*unit_findings(node.settings), *advice])

    try:
        async with asyncio.timeout(FILE_CHECK_SECONDS):
            return await _thread.run(check)
    except TimeoutError:
        message = f"the agent's settings and directories could not be read within {FILE_CHECK_SECONDS:g} s, so they were not checked"
        return FileChecks([finding(DISK_HANGS, message, "Restore the disks of this host. Do not restart the agent")], [])


def _check_settings_file(node: Node) -> Iterator[Finding]:
    """Compare the values in the file with those in use, so that a new comment does not ask for a restart."""
    try:
        written = load_settings(node.settings.source)
    except PathmeshError as error:
        yield finding(SETTINGS_CHANGED, "the agent would not start with the current settings file: {error}", error=error.message)
        return
    is_unchanged = written.with_mode(written.multipath.mode or node.settings.multipath.mode) == node.settings
    file = node.settings.source or DEFAULT_PATH
    if not is_unchanged and file.exists():
        yield finding(SETTINGS_CHANGED, "{file} has changed since the agent started", file=str(file))


def _multipath_recommendations(node: Node, model: Model, backports: Collection[str]) -> list[Finding]:
    if node.host.monitor_only:  # advice about the configuration would have no effect on this host
        files = ", ".join(map(str, node.host.written_files()))
        message = "this node is in monitor mode, but Pathmesh wrote these files earlier: {files}"
        return [finding(EARLIER_FILES, message, files=files)] if files else []
    snapshot = node.view.multipathd
    if snapshot is not None and recheck_wwid.is_recommended(model, snapshot.config, node.host.host_files()):
        if recheck_wwid.KEYWORD in backports:
            hint = f"This host has the option as a back-port. Run `pathmesh cluster level --raise {BACKPORTS_LEVEL}` to make it the default"
            return [finding(RECHECK_WWID_OFF, hint=hint)]
        return [finding(RECHECK_WWID_OFF)]
    return []


def _check_directories(node: Node, model: Model) -> Iterator[Finding]:
    """Yield a finding if the agent needs a restart to write to a directory. Only directories that this node uses are checked."""
    needed = [KEYS_DIRECTORY] if str(node.settings.node.keys_dir) == KEYS_DIRECTORY else []
    for storage in model.storages.values():
        if not is_enabled_on(storage, node.identity.name) or node.host.monitor_only:
            continue
        if storage.type == Scope.LVM:
            needed += LVM_DIRECTORIES
        elif storage.options.get("login") == "yes":
            needed += ISCSI_DIRECTORIES
    if blocked := blocked_directories(needed, node.host.root):
        yield finding(DIRECTORY_BLOCKED, describe_blocked(blocked))


def _check_free_space(node: Node) -> Iterator[Finding]:
    directory = node.settings.node.state_dir
    free = shutil.disk_usage(directory).free
    if free < MIN_FREE_DISK_BYTES:
        yield finding(DISK_LOW, "{directory} has only {free_mib} MiB of free space", directory=str(directory), free_mib=round(free / 2**20))
