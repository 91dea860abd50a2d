"""The checks that failover will work, and in time."""

from agent.features.audit.checks.core.objects import ATTACHMENTS, MAPS
from agent.features.audit.checks.failover.arrays import array_settings, request_sizes
from agent.features.audit.checks.failover.controllers import single_controllers
from agent.features.audit.checks.failover.one_path import one_path_luns
from agent.features.audit.checks.failover.physical_links import single_physical_ports
from agent.features.audit.checks.failover.times import outage_tolerance, slow_failovers
from agent.features.audit.model.check import Check
from apply.cells.audit.boot import BootLunFacts
from apply.cells.audit.failover import MAX_STALL_SECONDS, FailoverFacts
from store.codes.audit.boot import OUTAGE_TOLERANCE
from store.codes.audit.failover import (
    ARRAY_SETTINGS,
    LUN_ON_ONE_CONTROLLER,
    LUN_WITH_ONE_PATH,
    REQUESTS_TOO_LARGE,
    SINGLE_PHYSICAL_PORT,
    SLOW_FAILOVER,
)
from store.codes.entry import Effect

CHECKS: tuple[Check, ...] = (
    Check(
        LUN_WITH_ONE_PATH,
        "Every SAN LUN in use has more than one path",
        "No failover is possible, so the LUN's users lose it when any part of that path fails",
        one_path_luns,
        objects=ATTACHMENTS,
        failover=Effect.NEEDED,
        reboot=Effect.NONE,
        needs_maps=True,
    ),
    Check(
        SINGLE_PHYSICAL_PORT,
        "The Fibre Channel, SAS and NVMe host ports of a LUN use more than one physical link",
        "If that port, its cable or its switch fails, the LUN may lose all paths",
        single_physical_ports,
        objects=ATTACHMENTS,
        failover=Effect.NEEDED,
        reboot=Effect.NONE,
        needs_maps=True,
    ),
    Check(
        SLOW_FAILOVER,
        f"The transport gives up a failed path within {MAX_STALL_SECONDS} seconds",
        "Guests and applications may time out, although another path works",
        slow_failovers,
        objects=ATTACHMENTS,
        failover=Effect.NEEDED,
        reboot=Effect.NONE,
        needs=(FailoverFacts,),
        needs_maps=True,
    ),
    Check(
        OUTAGE_TOLERANCE,
        "It is known how long I/O stalls in a failover, and how long it survives a total outage",
        "A longer outage causes I/O errors",
        outage_tolerance,
        objects=ATTACHMENTS,
        failover=Effect.NONE,
        reboot=Effect.NONE,
        needs=(BootLunFacts, FailoverFacts),
    ),
    Check(
        LUN_ON_ONE_CONTROLLER,
        "No LUN is known to depend on one controller",
        "The LUN may lose all paths when that controller fails or restarts for an upgrade",
        single_controllers,
        objects=MAPS,
        failover=Effect.NEEDED,
        reboot=Effect.NONE,
        needs_maps=True,
    ),
    Check(
        REQUESTS_TOO_LARGE,
        "Each path accepts the largest requests of its map",
        "The path passes multipathd's checks, but fails at each large request, so it cannot take over",
        request_sizes,
        objects=MAPS,
        failover=Effect.NEEDED,
        reboot=Effect.NONE,
        needs=(FailoverFacts,),
        needs_maps=True,
    ),
    Check(
        ARRAY_SETTINGS,
        "The settings that are in effect for each array are known",
        "The LUN may fail over or queue differently than you expect",
        array_settings,
        objects=MAPS,
        failover=Effect.NONE,
        reboot=Effect.NONE,
        needs=(FailoverFacts,),
        needs_maps=True,
    ),
)
