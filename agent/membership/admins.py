"""Who the admins are, and what to tell somebody who asks another node for an admin's work."""

from gossip.engine import Engine
from store.codes.revocation import NO_ADMIN
from store.codes.table import advice
from store.errors import PathmeshError, listed
from store.replica.auth.members import Role


def admins(engine: Engine) -> list[str]:
    """The names of the admins that take part."""
    return [member.name for member in engine.replica.registry.active if member.role is Role.ADMIN]


def require_admin(engine: Engine, what: str) -> None:
    """PathmeshError `forbidden` unless this node is one."""
    me = engine.member
    if me is None or not me.active or me.role is not Role.ADMIN:
        this = f"an {me.role}" if me is not None and me.active else "no member"
        found = admins(engine)
        hint = f"do it on an admin node: {listed(found, 5)}" if found else f"there is none. {advice(NO_ADMIN, NODE=engine.identity.name)}"
        raise PathmeshError(f"only a node with the role admin may {what}: this one is {this}", code="forbidden", hint=hint)
