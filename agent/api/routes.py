"""The types that declare an API operation: its method, path, handler, access level and OpenAPI description."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

from starlette.requests import Request
from starlette.responses import Response

from agent.node import Node


class ParameterKind(Enum):
    """The type of a query parameter."""

    TEXT = "string"
    NUMBER = "integer"
    FLAG = "boolean"
    LIST = "list"
    """Names that are separated by commas. The length limit applies to each name."""

    @property
    def schema_type(self) -> str:
        """The type in JSON Schema."""
        return "string" if self is ParameterKind.LIST else self.value


class QueryParam(NamedTuple):
    """A query parameter. If it is `required`, the handler refuses a request without it."""

    name: str
    kind: ParameterKind = ParameterKind.TEXT
    required: bool = False


DRY_RUN = (QueryParam("dry_run", ParameterKind.FLAG),)
DRY_RUN_REASON = (*DRY_RUN, QueryParam("reason"))
PREVIEW_QUERY = (QueryParam("preview", ParameterKind.FLAG),)
"""Query parameters shared by writes. With `preview`, a dry run also returns the files that the nodes would write."""

ApiHandler = Callable[[Node, Request], Awaitable[Response]]


class Access(Enum):
    """The access level that an operation requires."""

    READ = "any user who can connect"
    WRITE = "root, the agent's user, members of the admin group"


WRITE = Access.WRITE


@dataclass(frozen=True, slots=True)
class Operation:
    """One HTTP method on one path.

    - `body`: the type of the JSON body, or None if there is no JSON body.
    - `text`: the operation also accepts or returns plain text.
    - `digest`: the request must carry the digest that it is based on in `If-Match`.
    - `query`: the accepted query parameters. Any other parameter is rejected.
    - `skip_startup_gate`: the operation does not wait for a newly started node to catch up.
    """

    method: str
    path: str
    handler: ApiHandler
    summary: str
    access: Access = Access.READ
    body: type | None = None
    text: bool = False
    digest: bool = False
    query: tuple[QueryParam, ...] = ()
    skip_startup_gate: bool = False
