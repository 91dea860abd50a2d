"""An immutable snapshot of the configuration: documents, digests, the typed model, expected nodes and problems.

Expensive properties (text, digests, the model) are computed on first use and cached.
"""

from collections import Counter
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from functools import cached_property

from agent.cluster.san.labels import PortLabel, read_confirmations, read_labels
from agent.cluster.view.expiry.maintenance import SAN_MAINTENANCE_PREFIX, Maintenance, read_maintenance
from apply.config.checks.lint import check_shared_keys
from apply.config.expected_nodes import NO_PROXMOX_USERS, ExpectedNodes, ProxmoxUsers, expected_nodes
from apply.config.message_aliases import findings_with_aliases
from apply.config.model import Model, build_model
from apply.config.model_cache import ModelBuilder
from apply.config.proxmox_luns import RequestedLuns, expected_with_requested, model_with_requested
from apply.tasks.entry import TaskEntry, read_tasks
from store.codes.finding import Finding
from store.document import DEFAULTS, OVERRIDES, SAN_PREFIX, Document, Options, changed_keys
from store.errors import UsageError
from store.replica.feature_level import rendering_level
from store.replica.registers import RegisterMap
from store.replica.trials import Hold
from store.section_config import apply_digest, config_digest, format_document, text_digest


class ConfigView:
    """A snapshot of the configuration, derived from the register map and the members at one moment."""

    def __init__(
        self,
        registers: RegisterMap,
        members: Collection[str],
        inferred: Mapping[str, frozenset[str]],
        models: ModelBuilder = build_model,
        proxmox: ProxmoxUsers = NO_PROXMOX_USERS,
        texts: Callable[[Document], str] = format_document,
        *,
        requested: RequestedLuns | None = None,
        hold: Hold | None = None,
    ) -> None:
        self.hold = hold
        """The unfinished trials, if there are any."""
        self._models = models
        self._texts = texts
        self.members = frozenset(members)
        self.clock = dict(registers.clock)
        self.conflicts = tuple(registers.conflicts)
        self.shared_versions = {key: [sibling.value or {} for sibling in registers.siblings(key)] for key in (DEFAULTS, OVERRIDES)}
        """The versions of the two sections that all LUNs share. A section in conflict has several."""
        self.level = registers.level
        """The cluster's feature level."""
        _, self.document, self.order, others = registers.winners()
        self.acks: dict[str, tuple[str, Options]] = {
            key: (str(winner.dot), winner.value or {}) for key, winner in others.items() if key.startswith("ack/")
        }
        self.san: dict[str, Options] = {key: winner.value or {} for key, winner in others.items() if key.startswith(SAN_PREFIX)}
        """The values of all `san/` keys."""
        self.san_edits: dict[str, str] = {key: str(others[key].dot) for key in self.san}
        """The edit that wrote each of these values."""
        self.tasks: Mapping[str, TaskEntry] = read_tasks(registers, others)
        """The tasks by ID, in the order of creation."""
        self.inferred_groups = dict(inferred)
        """The volume groups that nodes report on each LUN, for storages that have no base."""
        self._proxmox = proxmox
        self._requested = {node: luns for node, luns in (requested or {}).items() if node in self.members}

    @cached_property
    def maintenance(self) -> Mapping[str, Maintenance]:
        """The maintenance windows by node, including expired ones."""
        return read_maintenance((key, options) for key, (_, options) in self.acks.items())

    @cached_property
    def san_maintenance(self) -> Mapping[str, Maintenance]:
        """The maintenance windows by the ID of a part of the SAN, including expired ones."""
        return read_maintenance(self.san.items(), SAN_MAINTENANCE_PREFIX)

    @cached_property
    def port_labels(self) -> Mapping[str, PortLabel]:
        """The labels that admins have given to ports, by port ID."""
        return read_labels(self.san)

    @cached_property
    def confirmations(self) -> Mapping[str, Options]:
        """The admins' confirmations about the SAN, by ID."""
        return read_confirmations(self.san)

    def with_sections(self, sections: Mapping[str, tuple[Options, tuple[int, bytes]] | None]) -> "ConfigView":
        """Return a copy in which these sections have the given value and rank. None removes a section. The copy has no hold."""
        view = ConfigView.__new__(ConfigView)
        vars(view).update({name: value for name, value in vars(self).items() if not hasattr(ConfigView, name)})  # no cached properties
        view.hold = None
        merged = {**{key: (value, self.order[key]) for key, value in self.document.items()}, **sections}
        view.document = {key: section[0] for key, section in merged.items() if section is not None}
        view.order = {key: section[1] for key, section in merged.items() if section is not None}
        return view

    @property
    def held(self) -> "ConfigView":
        """The configuration from before the trial. It is this one if there is no trial, or if that configuration is unknown."""
        return self._held or self

    @cached_property
    def _held(self) -> "ConfigView | None":
        if self.hold is None or self.hold.sections is None:
            return None  # caching `self` would make a cycle, which only the garbage collector frees
        sections = self.hold.sections.items()
        return self.with_sections({key: (old.value, old.rank) if old and old.value is not None else None for key, old in sections})

    def is_held(self, node: str) -> bool:
        """Return whether a trial keeps the node from applying this configuration."""
        return self.hold is not None and self.hold.is_held(node)

    def for_node(self, node: str) -> "ConfigView":
        """Return the configuration that the node's host is to be compared with."""
        return self.held if self.is_held(node) else self

    @property
    def overrides(self) -> str:
        """The free-form overrides, or an empty string."""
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
        except UsageError:  # the document has no text form
            return config_digest(self.document)

    @cached_property
    def overrides_digest(self) -> str:
        """The digest of the overrides."""
        return text_digest(self.overrides)

    @cached_property
    def apply_digest(self) -> str:
        """The digest of a host's desired state. It covers both documents and how they are rendered."""
        return apply_digest(self.digest, self.overrides_digest, rendering_level(self.level))

    @cached_property
    def model(self) -> Model:
        """The typed model, without invalid entries."""
        model = self._models(self.document, self.order)
        return model if model.level == self.level else replace(model, level=self.level)

    @cached_property
    def command_aliases(self) -> Mapping[str, str]:
        """The aliases that commands accept, by WWID. They reject an alias that concurrent edits have given to several LUNs."""
        uses, luns = Counter(options.get("alias") for options in self.document.values()), self.model.luns
        return {wwid: lun.alias for wwid, lun in luns.items() if lun.alias and uses[lun.alias] == 1 and lun.alias not in luns}

    def command_name(self, wwid: str) -> str:
        """Return the name of a LUN for a command in a hint."""
        return self.command_aliases.get(wwid, wwid)

    @cached_property
    def monitored(self) -> Model:
        """The model with the LUNs of Proxmox VE and of held nodes added. Use it to name and check LUNs, never to change a host."""
        model = model_with_requested(self.model, self._requested)
        if self.held is self:
            return model
        kept = {wwid: self.held.model.luns[wwid] for wwid in self.held.model.enabled_wwids - model.enabled_wwids}
        return replace(model, luns=dict(sorted({**model.luns, **kept}.items()))) if kept else model

    def nodes_requesting(self, wwid: str) -> list[str]:
        """Return the nodes on which Proxmox VE requests a map of the LUN."""
        return [node for node, luns in self._requested.items() if wwid in luns]

    @cached_property
    def _expected(self) -> tuple[Mapping[str, ExpectedNodes], tuple[Finding, ...]]:
        expected, warnings = expected_nodes(self.model, self.members, self.inferred_groups, self._proxmox)
        return expected_with_requested(self.model, expected, self._requested, self._proxmox), warnings

    @cached_property
    def expected(self) -> Mapping[str, ExpectedNodes]:
        """Which nodes should carry each LUN. During a trial, each node counts according to its own configuration."""
        expected = self._expected[0]
        if self.held is self:
            return expected
        merged, held_nodes = dict(expected), frozenset(filter(self.is_held, self.members))
        for wwid in changed_keys(self.held.expected, expected):
            new, old = expected.get(wwid), self.held.expected.get(wwid)
            canaries = new.nodes - held_nodes if new is not None else frozenset()
            others = old.nodes & held_nodes if old is not None else frozenset()
            merged[wwid] = replace(new or self.held.expected[wwid], nodes=canaries | others)
        return merged

    @cached_property
    def problems(self) -> tuple[Finding, ...]:
        """The problems in the configuration that need an admin's attention."""
        problems = (*self.model.problems, *self._expected[1], *(check_shared_keys(self.model) if len(self.members) > 1 else ()))
        return findings_with_aliases(problems, self.document)
