"""The exact conditions of codes, which the how-to pages leave out.

`pathmesh explain` and `docs/reference/codes.md` show them. The agent must not import this module.
"""

from collections.abc import Mapping

from agent.cli.explanations.audit.conditions import CHECK_CONDITIONS
from agent.cli.explanations.details import agent_health, apply, changes, double_mounts, nodes, path_health, recovery, san, storages, tasks

CODE_DETAILS: Mapping[str, str] = {
    **CHECK_CONDITIONS,
    **apply.DETAILS,
    **changes.DETAILS,
    **tasks.DETAILS,
    **storages.DETAILS,
    **san.DETAILS,
    **recovery.DETAILS,
    **path_health.DETAILS,
    **double_mounts.DETAILS,
    **agent_health.DETAILS,
    **nodes.DETAILS,
}
