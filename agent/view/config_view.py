"""The folded configuration as readers see it: documents, digests, the typed model, expected nodes and problems.

A view is a picture of one moment. What costs time (text, digests, the model) is worked out when somebody asks, and kept.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from functools import cached_property

from agent.view.expiry.maintenance import Maintenance, read_maintenance
from apply.config.expected_nodes import NOBODY, ExpectedNodes, ProxmoxUsers, expected_nodes
from apply.config.model import Model, build
from apply.config.model_cache import Build
from apply.config.reservations import shared_keys
from apply.options.problems import Problem
from store.document import OVERRIDES, Document, Options
from store.errors import UsageError
from store.replica.feature_level import rendering
from store.replica.registers import Fold
from store.section_config import apply_digest, config_digest, text_digest, write


class ConfigView:
    """One moment's configuration. Everything on it is a function of the fold and the members at that moment."""

    def __init__(
        self,
        fold: Fold,
        members: Collection[str],
        inferred: Mapping[str, frozenset[str]],
        models: Build = build,
        proxmox: ProxmoxUsers = NOBODY,
        texts: Callable[[Document], str] = write,
    ) -> None:
        self._models = models
        self._texts = texts
        self.members = frozenset(members)
        self.clock = dict(fold.clock)
        self.conflicts = tuple(fold.conflicts)
        self.level = fold.level
        """The cluster's feature level."""
        _, self.document, self.order, others = fold.winners()
        self.acks: dict[str, tuple[str, Options]] = {
            key: (str(winner.dot), winner.value or {}) for key, winner in others.items() if key.startswith("ack/")
        }
        self.inferred = dict(inferred)
        """The names of the volume groups that nodes found on each LUN, where a storage without a base needs them."""
        self._proxmox = proxmox

    @cached_property
    def maintenance(self) -> Mapping[str, Maintenance]:
        """The nodes in maintenance, also those whose time has ended since."""
        return read_maintenance((key, options) for key, (_, options) in self.acks.items())

    def but(self, sections: Mapping[str, tuple[Options, tuple[int, bytes]] | None]) -> "ConfigView":
        """The same with other values and ranks of these sections, or without them."""
        view = ConfigView.__new__(ConfigView)
        vars(view).update({name: held for name, held in vars(self).items() if not hasattr(ConfigView, name)})  # nothing that was worked out
        merged = {**{key: (value, self.order[key]) for key, value in self.document.items()}, **sections}
        view.document = {key: found[0] for key, found in merged.items() if found is not None}
        view.order = {key: found[1] for key, found in merged.items() if found is not None}
        return view

    @property
    def overrides(self) -> str:
        """The free-form overrides; empty if there are none."""
        return self.document.get(OVERRIDES, {}).get("text", "")

    @cached_property
    def text(self) -> str:
        """The canonical SectionConfig text of the `config` document."""
        return self._texts(self.document)

    @cached_property
    def digest(self) -> str:
        """The digest of the `config` document."""
        try:
            return text_digest(self.text)
        except UsageError:  # no text can carry it
            return config_digest(self.document)

    @cached_property
    def overrides_digest(self) -> str:
        """The digest of the overrides."""
        return text_digest(self.overrides)

    @cached_property
    def apply_digest(self) -> str:
        """The digest that says what a host should have: of both documents, and of how they are rendered."""
        return apply_digest(self.digest, self.overrides_digest, rendering(self.level))

    @cached_property
    def model(self) -> Model:
        """The typed model, with what makes no sense left out."""
        model = self._models(self.document, self.order)
        return model if model.level == self.level else replace(model, level=self.level)

    @cached_property
    def _expected(self) -> tuple[Mapping[str, ExpectedNodes], tuple[Problem, ...]]:
        return expected_nodes(self.model, self.members, self.inferred, self._proxmox)

    @property
    def expected(self) -> Mapping[str, ExpectedNodes]:
        """Which nodes should carry each LUN."""
        return self._expected[0]

    @cached_property
    def problems(self) -> tuple[Problem, ...]:
        """What in the configuration needs somebody's attention."""
        return (*self.model.problems, *self._expected[1], *(shared_keys(self.model) if len(self.members) > 1 else ()))
