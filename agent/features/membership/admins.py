"""The list of admin nodes, and the check for operations that only an admin node may perform."""

from gossip.engine import Engine
from store.codes.revocation import NO_ADMIN
from store.codes.table import hint_for
from store.errors import PathmeshError, abbreviate_list
from store.replica.auth.members import Role


def admin_names(engine: Engine) -> list[str]:
    """Return the names of the active admin nodes."""
    return [member.name for member in engine.replica.registry.active if member.role is Role.ADMIN]


def require_admin(engine: Engine, action: str) -> None:
    """Raise PathmeshError `forbidden` unless this node is an active admin. `action` completes the error message."""
    me = engine.member
    if me is None or not me.active or me.role is not Role.ADMIN:
        own_role = f"an {me.role}" if me is not None and me.active else "not in the cluster"
        names = admin_names(engine)
        hint = (
            f"Run the command on an admin node: {abbreviate_list(names, 5)}"
            if names
            else f"The cluster has no admin node. {hint_for(NO_ADMIN, NODE=engine.identity.name)}"
        )
        raise PathmeshError(f"only an admin node can {action}, and this node is {own_role}", code="forbidden", hint=hint)
