"""The helpers of a command's process."""

import gc

import pytest

from agent.cli.process import large_import


def test_the_garbage_collector_pauses_during_a_large_import_even_if_that_fails() -> None:
    with pytest.raises(ImportError), large_import():
        assert not gc.isenabled()
        raise ImportError
    assert gc.isenabled()
