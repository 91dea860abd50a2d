"""The combined code table, from which the doctor, the command line, the web page and the docs get severities, descriptions and hints.

The table has two parts. Conditions are the states and problems that nodes report in cells, notes and alarms. They have a default hint
and a translation. The other codes belong to rejected requests and to validation, which bring their own message and hint.

A condition has a constant, and `finding(CODE, ...)` fills in its severity, message and hint. The other codes have only a description and
a usual severity. They are written as string literals, so that a successful command does not import this table. A test checks that
`CODE_TABLE` has exactly the codes in use.
"""

from collections.abc import Callable, Mapping

from store.codes.advice import NO_ADVICE, Advice
from store.codes.audit.boot import AUDIT_BOOT_CODES
from store.codes.audit.failover import AUDIT_FAILOVER_CODES
from store.codes.audit.files import AUDIT_FILES_CODES
from store.codes.audit.mounts import AUDIT_MOUNTS_CODES
from store.codes.audit.paths import AUDIT_PATHS_CODES
from store.codes.audit.peers import AUDIT_PEERS_CODES
from store.codes.audit.usable import AUDIT_USABLE_CODES
from store.codes.cluster import ALARM_CODES, MEMBERSHIP_CODES
from store.codes.entry import SEVERITY_RANK, Code, CodeEntry, Severity
from store.codes.guests import GUEST_CODES
from store.codes.hints import fill_placeholders
from store.codes.host import APPLY_CODES, DAEMON_CODES, NODE_NOTE_CODES
from store.codes.maps import DRIFT_CODES, FLAG_CODES, MAP_CODES, NO_MAP_CODES, UNKNOWN_STATE_CODES
from store.codes.mounts import MOUNT_CODES, POOL_CODES
from store.codes.multipath_options import SETTINGS_CODES, VALIDATION_ERRORS, VALIDATION_NOTES, VALIDATION_WARNINGS
from store.codes.node_lifecycle import IDENTITY_CODES, JOIN_CODES, SIMULATOR_CODES, STARTUP_CODES
from store.codes.rejections import (
    CAVEATS,
    EDIT_ERRORS,
    FILE_ERRORS,
    MEMBERSHIP_ERRORS,
    READINESS_WAITS,
    REQUEST_ERRORS,
    STORAGE_ERRORS,
    STORAGE_WARNINGS,
)
from store.codes.resize import RESIZE_CODES
from store.codes.retire import RETIRE_CODES
from store.codes.revocation import TRUST_CODES
from store.codes.storages import ISCSI_SESSION_CODES, PROXMOX_CODES, STORAGE_CODES, STORAGE_REFUSAL_CODES
from store.codes.tasks import TASK_CODES, TASK_ERRORS

CONDITION_GROUPS = (
    MAP_CODES,
    NO_MAP_CODES,
    UNKNOWN_STATE_CODES,
    FLAG_CODES,
    DRIFT_CODES,
    MOUNT_CODES,
    POOL_CODES,
    GUEST_CODES,
    DAEMON_CODES,
    APPLY_CODES,
    NODE_NOTE_CODES,
    STORAGE_CODES,
    ISCSI_SESSION_CODES,
    PROXMOX_CODES,
    STORAGE_REFUSAL_CODES,
    AUDIT_PEERS_CODES,
    AUDIT_FILES_CODES,
    AUDIT_BOOT_CODES,
    AUDIT_MOUNTS_CODES,
    AUDIT_FAILOVER_CODES,
    AUDIT_PATHS_CODES,
    AUDIT_USABLE_CODES,
    TASK_CODES,
    RESIZE_CODES,
    RETIRE_CODES,
    SETTINGS_CODES,
    MEMBERSHIP_CODES,
    ALARM_CODES,
    TRUST_CODES,
    IDENTITY_CODES,
    STARTUP_CODES,
    JOIN_CODES,
    SIMULATOR_CODES,
)
REJECTION_GROUPS = (
    REQUEST_ERRORS,
    EDIT_ERRORS,
    STORAGE_ERRORS,
    STORAGE_WARNINGS,
    TASK_ERRORS,
    MEMBERSHIP_ERRORS,
    READINESS_WAITS,
    CAVEATS,
    FILE_ERRORS,
)
VALIDATION_GROUPS = (VALIDATION_ERRORS, VALIDATION_WARNINGS, VALIDATION_NOTES)
CODE_GROUPS = (*CONDITION_GROUPS, *REJECTION_GROUPS, *VALIDATION_GROUPS)
"""All groups, in the order of the reference page."""

CODE_TABLE: Mapping[Code, CodeEntry] = {code: entry for group in CODE_GROUPS for code, entry in group.entries.items()}
assert len(CODE_TABLE) == sum(len(group.entries) for group in CODE_GROUPS), "a code is in two groups"
CONDITIONS: Mapping[Code, CodeEntry] = {code: entry for group in CONDITION_GROUPS for code, entry in group.entries.items()}
"""The part of the table that diagnosis, alerts and the web page use. The functions below treat all other codes as unknown."""

_TABLE_POSITIONS = {code: place for place, code in enumerate(CONDITIONS)}


def _codes(has_trait: Callable[[CodeEntry], bool]) -> frozenset[Code]:
    return frozenset(code for code, entry in CONDITIONS.items() if has_trait(entry))


# The codes that have each trait of `CodeEntry`. Rules test these sets instead of looking up entries, because many of them run for every
# LUN on every node. A code from another version is in no set.
STOPS_IO = _codes(lambda entry: entry.stops_io)
HANGS_IO = _codes(lambda entry: entry.hangs_io)
LACKS_DEVICE = _codes(lambda entry: entry.lacks_device)
RISKS_DATA = _codes(lambda entry: entry.risks_data)
FORBIDS_REASSURANCE = _codes(lambda entry: entry.forbids_reassurance)
HIDES_STATE = _codes(lambda entry: entry.hides_state)
OUTDATES_VIEW = _codes(lambda entry: entry.outdates_view)
DESCRIBES_MAP = _codes(lambda entry: entry.describes_map)
FOLLOWS_PATH_LOSS = _codes(lambda entry: entry.follows_path_loss)
NAMES_PATH_FAULT = _codes(lambda entry: entry.names_path_fault)
TOO_FEW_PATHS = _codes(lambda entry: entry.too_few_paths)
OVERRULES_PATHS = _codes(lambda entry: entry.overrules_paths)
FOLLOWS_SICK_PATH = _codes(lambda entry: entry.follows_sick_path)
FOLLOWS_LUN = _codes(lambda entry: entry.follows_lun)
FOLLOWS_RESTART = _codes(lambda entry: entry.follows_restart)
NO_INCIDENT = _codes(lambda entry: entry.no_incident)
NOT_IN_EFFECT = _codes(lambda entry: entry.not_in_effect)
HARMLESS_IN_TRIAL = _codes(lambda entry: entry.harmless_in_trial)


def lookup_condition(code: str) -> CodeEntry | None:
    """Return the table entry for a condition, or None for any other code, such as one that only another version knows."""
    return CONDITIONS.get(Code(code))


def needs_action(code: str) -> bool:
    """Return whether the code needs an admin's attention. Codes from other versions are assumed to need it."""
    entry = lookup_condition(code)
    return entry is None or entry.severity is not Severity.INFO


def code_in_sentence(code: str) -> str:
    """Return the code, or its description if the code has the internal word "reporter" for a node."""
    return describe_code(code) if code.startswith("reporter-") else code


def describe_code(code: str) -> str:
    """Return the code followed by its description, or the code alone if it is from another version."""
    entry = lookup_condition(code)
    return f"{code}: {entry.description}" if entry is not None else code


def advice_for(code: str, **values: str) -> Advice:
    """Return the code's advice with placeholders filled, as in `advice_for(VG_MISSING, ID="guests")`. Empty if no action is needed."""
    entry = lookup_condition(code)
    if entry is None:
        return NO_ADVICE
    if not values:
        return entry.advice
    steps = tuple(step._replace(retires=values.get(step.retires, step.retires)) for step in entry.advice.steps)
    return entry.advice._replace(steps=steps).rewritten(lambda template: fill_placeholders(template, values))


def hint_for(code: str, **values: str) -> str:
    """Return the text of `advice_for`, to show or to publish it. A finding needs the advice, because text has no roles."""
    return advice_for(code, **values).text


def worst_first(code: str) -> tuple[int, int, str]:
    """Return a sort key that orders codes by severity and then by table order. Codes from other versions come last."""
    entry = lookup_condition(code)
    return (SEVERITY_RANK[entry.severity], _TABLE_POSITIONS[Code(code)], code) if entry is not None else (len(SEVERITY_RANK), 0, code)
