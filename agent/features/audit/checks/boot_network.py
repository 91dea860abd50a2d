"""The check that the network interface of each iSCSI session comes up at boot."""

import re
from collections.abc import Iterator

from agent.features.audit.check import Check, NotChecked, Result, Warn
from agent.features.audit.checks.boot_logins import service_warning
from agent.features.audit.checks.examined import examined
from agent.features.audit.evidence import AuditEvidence
from apply.cells.audit.boot_network import BootNetworkFacts, SourceAddress
from store.codes.audit.boot import INTERFACE_NOT_STARTED
from store.shell import shell_command

_PLAIN_NAME = re.compile(r"[A-Za-z0-9_.:-]+")
"""The names that cannot be a command for sed."""


def _interfaces(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(BootNetworkFacts).items():
        checked = [source for source in facts.addresses if not source.unknown]
        yield from (NotChecked(node, source.unknown) for source in facts.addresses if source.unknown)
        yield from examined(node, sum(source.sessions for source in checked))
        if facts.service.stays_stopped and any(source.file for source in checked):
            yield service_warning(node, facts.service, ", which brings up the interfaces of the iSCSI sessions,")
        for source in checked:
            if not source.starts:
                problem = f"iSCSI sessions use {source.interface}, which {source.file} defines, but nothing brings it up at boot"
                yield Warn(node, problem, _cure(source), key=source.interface)


def _cure(source: SourceAddress) -> str:
    if not _PLAIN_NAME.fullmatch(source.interface):
        return ""
    # ifupdown2 needs the line before the stanza.
    name = source.interface.replace(".", r"\.")
    script = rf"0,/^\s*(iface|interface)\s+{name}(\s|$)/s//auto {source.interface}\n&/"
    return f"Run `{shell_command('sed', '-i', '-E', '--follow-symlinks', script, source.file)}`, which marks it for the next boot"


CHECKS = (
    Check(
        INTERFACE_NOT_STARTED,
        "The network interface of every iSCSI session comes up at boot",
        "Die Netzwerkschnittstelle jeder iSCSI-Sitzung wird beim Booten gestartet",
        "After a reboot, the sessions' paths are missing, and their logins delay all network mounts by minutes",
        _interfaces,
        needs=(BootNetworkFacts,),
        about_boot=True,
    ),
)
