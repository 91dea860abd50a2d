"""Fixtures that build an in-process cluster or the parts of one engine, and that lower limits."""

from collections.abc import Callable
from typing import Any

import pytest

from store.limits import LIMITS, Limit
from tests.gossip.parts import Parts
from tests.gossip.world import World
from tests.support.edits import Scribe


@pytest.fixture
def world() -> Callable[..., World]:
    def make(count: int, **options: Any) -> World:
        return World(count, **options)

    return make


@pytest.fixture(scope="session")
def parts() -> Callable[..., Parts]:
    def make(*names: str, **options: Any) -> Parts:
        return Parts(*(Scribe.member(name) for name in names), **options)

    return make


@pytest.fixture
def tight(monkeypatch: pytest.MonkeyPatch) -> Callable[[str, int], None]:
    def set_limit(name: str, value: int) -> None:
        old = LIMITS[name]
        monkeypatch.setitem(LIMITS, name, Limit(value, old.unit, old.reason, old.effect, old.counter))

    return set_limit
