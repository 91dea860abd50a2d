"""The assertion that a write is refused."""

from contextlib import contextmanager

import pytest

from store.errors import PathmeshError


@contextmanager
def refused(node, code, match=None):
    """Assert that the block raises an error with this code, and that the node makes no edit."""
    count = len(node.log.edits)
    with pytest.raises(PathmeshError, match=match) as caught:
        yield caught
    assert caught.value.code == code
    assert len(node.log.edits) == count
