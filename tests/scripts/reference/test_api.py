"""Completeness of the HTTP API reference."""

from agent.api.app import OPERATIONS
from agent.api.errors import HTTP_STATUSES
from scripts.reference import api


def test_every_operation_body_and_code_is_in_it() -> None:
    text = api.reference()
    for operation in OPERATIONS:
        assert f"`{operation.method} {operation.path.replace(':path}', '}')}`" in text
        if operation.body is not None:
            fields = operation.body.__annotations__
            assert all(f"| `{operation.body.__name__}` | `{name}` |" in text for name in fields)
    assert all(f"| `{code}` |" in text for code in HTTP_STATUSES)
