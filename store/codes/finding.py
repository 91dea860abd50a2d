"""Findings: the one internal type for "something is wrong", with the cause, the affected resources and nodes, and a hint.

Diagnoses, validation results, apply errors and alarms are all findings. They become something else only where they are stored, sent
or returned as JSON. Startup notices are findings too. Exceptions are separate, and derive from `PathmeshError`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from enum import StrEnum
from typing import TYPE_CHECKING, NamedTuple

from store.codes.advice import Advice, Hint, Role, Step, as_advice, steps_json, text_of
from store.codes.entry import Code, Severity
from store.codes.hints import NODE, commands_in, fill_placeholders, has_fixed_place, name_host, names_host, placeholders, runs_on_host
from store.codes.sentence import Sentence
from store.codes.table import CODE_TABLE, advice_for, lookup_condition
from store.wording import position_prefix

if TYPE_CHECKING:
    from store.codes.finding_json import FindingJson, ProblemJson

_MAX_NAMED_HOSTS = 3
_MAX_COMMAND_VARIANTS = 8
"""For how many further groups of nodes a hint prints their own commands."""

Parameter = str | int
Parameters = tuple[tuple[str, Parameter], ...]
"""Values by name. Unlike a mapping, they can be part of a key."""

_Commands = tuple[tuple[str, Role], ...]
"""The commands of a hint on one node, each with the role of its step."""


class Subject(StrEnum):
    """The kind of object that a finding concerns."""

    CLUSTER = "cluster"
    NODE = "node"
    LUN = "lun"
    STORAGE = "storage"
    SUBSYSTEM = "subsystem"


class Source(NamedTuple):
    """The place of a warning of the audit: a node, the key of the affected object or the ID of a weakness, and a LUN if there is one."""

    node: str
    key: str
    lun: str = ""


class Finding(NamedTuple):
    """One problem or notice, with a hint on what to do."""

    code: Code
    message: str
    """For people only. Rules read the code, the subject and the `parameters`."""
    advice: Hint = ""
    """What to do. Change it with `Advice.of`, and not through `hint`, which would drop the roles of its steps."""
    severity: Severity = Severity.ERROR
    about: Subject = Subject.NODE
    ids: tuple[str, ...] = ()
    """The affected LUNs (by WWID), storages or subsystems (by NQN), if any."""
    nodes: tuple[str, ...] = ()
    """The affected nodes."""
    arguments: tuple[tuple[str, str, str], ...] = ()
    """Values for the placeholders of `hint`, as (node, placeholder, value). They belong to the first of the `ids`.

    The hint stays a template until it is shown, so that findings of different LUNs can be grouped, and split by node.
    """
    ungrouped_message: str = ""
    """Of a grouped finding: `message` without the names of the LUNs and nodes that grouping puts before it."""
    key: str = ""
    """Of a validation result: the section of the configuration."""
    option: str = ""
    line: int = 0
    """Of a validation result for a text: the 1-based position, with which `message` then begins. Otherwise 0, as is `column`."""
    column: int = 0
    alias: str = ""
    """Of a grouped finding: the configured alias by which commands accept the first of the `ids`, if it has one."""
    cause: str = ""
    """The ID of the cause in the SAN that explains this finding, or that this finding names."""
    unlocated_message: str = ""
    """Of a validation result for a text: `message` without its position."""
    value: str = ""
    """Of a validation result: the item of the option's value that causes it, if it is a single one."""
    sources: tuple[Source, ...] = ()
    """Of a finding that repeats warnings of the audit: their places."""
    former_queueing: str = ""
    """Of an apply's side effect on the queueing of a map: the value before the apply."""
    guests: tuple[tuple[str, str], ...] = ()
    """Of a finding about libvirt guests: the node and the name of each. It does not concern the other guests on its LUN."""
    parameters: Parameters = ()
    """The facts of this case, from which `finding` has rendered the message."""
    template: str = ""
    """Of a finding from `reworded` or `finding_at`: the template of its ungrouped message."""
    sentence: Sentence | None = None
    """Of a grouped finding: the parts of `message`."""

    def reworded(self, template: str, **parameters: Parameter) -> "Finding":
        """Return the finding with a message from this template and further parameters. `{message}` stands for the present message."""
        present = self.template if self.template and not self.sentence else self.message.replace("{", "{{").replace("}", "}}")
        whole, values = template.replace("{message}", present), dict(self.parameters) | parameters
        return self._replace(message=whole.format_map(values), parameters=tuple(values.items()), template=whole, sentence=None)

    def with_sentence(self, sentence: Sentence) -> "Finding":
        """Return the finding with the message that has these parts."""
        return self._replace(message=sentence.text, sentence=sentence)

    def parameter(self, name: str) -> Parameter | None:
        """Return the value of a parameter, or None if this case has none of that name."""
        return dict(self.parameters).get(name)

    @property
    def hint(self) -> str:
        """The advice as text, with its placeholders."""
        return text_of(self.advice)

    @property
    def wwid(self) -> str:
        """Of an apply error: the affected LUN, or empty if there is none or more than one."""
        return self.ids[0] if len(self.ids) == 1 else ""

    @property
    def luns(self) -> tuple[str, ...]:
        """The `ids`, or else the LUNs of the `sources`. The audit's findings about namespaces have only those."""
        return self.ids or tuple(source.lun for source in self.sources if source.lun)

    @property
    def offers_acceptance(self) -> bool:
        """Whether a step offers `pathmesh accept` and still lacks the problem's ID."""
        return isinstance(self.advice, Advice) and self.advice.offers_acceptance

    @property
    def has_default_advice(self) -> bool:
        """Whether the advice is the one that the table has for this code."""
        return isinstance(self.advice, Advice) and self.advice.default_of == self.code

    @property
    def has_general_advice(self) -> bool:
        """Whether a known reason may replace the advice. Other advice, such as that of a retirement, may warn against the usual steps."""
        return isinstance(self.advice, Advice) and (self.advice.is_general or self.has_default_advice)

    def at(self, line: int, column: int = 0) -> "Finding":
        """Return a validation result with its position in a text, which `message` must not contain yet. Line 0 is no position."""
        if not line:
            return self
        return self._replace(message=position_prefix(line, column) + self.message, unlocated_message=self.message, line=line, column=column)

    def with_problem_ids(self, ids: Sequence[str]) -> "Finding":
        """Return the finding with these IDs in its offer of an acceptance, or without that offer if there are none."""
        return self._replace(advice=as_advice(self.advice).with_problem_ids(ids)) if self.offers_acceptance else self

    def instructions(self) -> str:
        """Return all steps for display, with their nodes. Call this once, on a hint that is still a template."""
        return self.all_steps().text

    def first_steps(self) -> Advice:
        """Return the part of `instructions` that is safe to do first. The code's own advice stands in for a quoted hint."""
        first = self.all_steps().first_steps()
        if first.is_quoted and (own := advice_for(self.code)):
            return self._replace(advice=own).first_steps()
        return first

    def all_steps(self) -> Advice:
        """Return the advice with its placeholders filled. It loses its translation if it gets further steps.

        The commands are those of the first LUN. A map or a device can have another name on each node, and the same name can mean
        another LUN there. A node that has other names than the first node therefore gets its own commands.
        """
        advice = as_advice(self.advice)
        if not self.nodes:
            return advice
        first, *others = self.nodes
        values = self._values(first)
        used = placeholders(advice.text) & values.keys()
        hosts = ", ".join(self.nodes) if len(self.nodes) <= _MAX_NAMED_HOSTS else "each affected node"
        if not used:
            return with_hosts(advice, self.nodes, hosts)
        variants = self._nodes_by_commands(advice)
        repeats = ["the other LUNs"] if used != {NODE} and len(self.ids) > 1 else []
        nodes, where, further = self.nodes, hosts, []
        if len(variants) > 1 and self._has_local_names(used):
            nodes = tuple(next(iter(variants.values())))
            where, further = ", ".join(nodes), list(_other_commands(variants))
        elif len(variants) > 1:
            nodes, where = (first,), first
            repeats.append(", ".join(others) if len(others) <= _MAX_NAMED_HOSTS else "the other nodes")
        if repeats:
            further.append(Step(f"Do the same for {', and for '.join(repeats)}"))
        filled = with_hosts(advice, nodes, where).rewritten(lambda template: fill_placeholders(template, values, where))
        return Advice.of(filled, *further) if further else filled

    def _has_local_names(self, used: Set[str]) -> bool:
        """Return whether the nodes differ in more than their own names."""
        values = map(self._values, self.nodes)
        return len({tuple(own.get(placeholder) for placeholder in sorted(used - {NODE})) for own in values}) > 1

    def _nodes_by_commands(self, advice: Advice) -> dict[_Commands, list[str]]:
        """Return the nodes that have the same commands, beginning with those of the first node."""
        steps = [step for step in advice.steps if step.role is not Role.DETAILS and "`" in step.template]
        variants: dict[_Commands, list[str]] = {}
        for node in self.nodes:
            values = self._values(node)
            commands = tuple((command, step.role) for step in steps for command in commands_in(fill_placeholders(step.template, values)))
            variants.setdefault(commands, []).append(node)
        return variants

    def _values(self, node: str) -> dict[str, str]:
        """Return the values for the placeholders on one node."""
        values = {placeholder: value for owner, placeholder, value in self.arguments if owner == node}
        if self.ids and self.about in (Subject.LUN, Subject.SUBSYSTEM):
            # A map's name may mean another LUN on the node that runs the command, so `pathmesh` gets the alias or the WWID.
            # In other findings NODE can stand for a node that the admin must choose, such as the one to retire.
            values |= {"LUN": self.alias or self.ids[0], NODE: node}
        return values

    def json(self) -> "FindingJson":
        """Return the JSON form that the doctor report uses."""
        advice = self.all_steps()
        document: FindingJson = {
            "code": self.code,
            "severity": self.severity,
            "message": self.message,
            "hint": advice.text,
            "steps": steps_json(advice),
            "about": self.about,
            "ids": list(self.ids),
            "nodes": list(self.nodes),
        }
        if self.cause:
            document["cause"] = self.cause
        if self.luns and not self.ids:
            document["luns"] = sorted(set(self.luns))
        if self.parameters:
            document["parameters"] = dict(self.parameters)
        return document

    def problem_json(self) -> "ProblemJson":
        """Return the JSON form that the API uses in its lists of problems and warnings."""
        advice = self.all_steps()
        document: ProblemJson = {
            "code": self.code,
            "key": self.key,
            "option": self.option,
            "message": self.message,
            "hint": advice.text,
            "steps": steps_json(advice),
            "severity": self.severity.value,
        }
        if self.line:
            document["line"], document["column"] = self.line, self.column
            document["unlocated_message"] = self.unlocated_message
        if self.parameters:
            document["parameters"] = dict(self.parameters)
        return document


def with_hosts(advice: Advice, nodes: tuple[str, ...], hosts: str) -> Advice:
    """Return the advice with the nodes in its host-specific steps. The first of those names them, unless a step already names a host."""
    steps = list(advice.steps)
    places = [index for index, step in enumerate(steps) if runs_on_host(step.template)]
    if not places or any(has_fixed_place(step.template) for step in steps):
        return advice
    is_named = names_host(advice.text, NODE) or names_host(advice.text, hosts)
    if not is_named and any(names_host(advice.text, node) for node in nodes[:_MAX_NAMED_HOSTS]):  # the command is only for that node
        return advice
    for index in places:
        steps[index] = steps[index]._replace(nodes=steps[index].nodes or nodes)
    if not is_named:
        steps[places[0]] = steps[places[0]]._replace(template=name_host(steps[places[0]].template, hosts))
    return advice.with_steps(steps)


def _other_commands(variants: Mapping[_Commands, Sequence[str]]) -> Iterator[Step]:
    """Yield a step for each variant but the first, with the commands in which it differs from the first."""
    (first, _), *others = variants.items()
    usual = {command for command, _ in first}
    for commands, nodes in others[:_MAX_COMMAND_VARIANTS]:
        own = [(command, role) for command, role in commands if command not in usual]
        listed = " and ".join(dict.fromkeys(f"`{command}`" for command, _ in own))
        role = next((role for _, role in own if role in (Role.LOSES_DATA, Role.QUOTED)), Role.FIRST)
        yield Step(f"On {', '.join(nodes)}, use {listed} instead", role, nodes=tuple(nodes))
    if len(others) > _MAX_COMMAND_VARIANTS:
        yield Step("The names differ on the other nodes too. Look them up with `pathmesh node maps` on each node")


def finding(
    code: Code,
    message: str = "",
    hint: Hint = "",
    severity: Severity | None = None,
    *,
    about: Subject = Subject.NODE,
    ids: Iterable[str] = (),
    nodes: Iterable[str] = (),
    **parameters: Parameter,
) -> Finding:
    """Create a finding with the defaults from the code table.

    Pass `message` and `hint` to give case-specific details, and `severity` if the case is more or less severe than usual.
    With `parameters`, the message is a template for `str.format`, so it must contain no text from elsewhere. Otherwise it is used as it is.
    """
    entry = CODE_TABLE[code]
    text = message.format_map(parameters) if parameters else message
    named = tuple(parameters.items())
    advice = hint or entry.advice
    return Finding(code, text or entry.description, advice, severity or entry.severity, about, tuple(ids), tuple(nodes), parameters=named)


def finding_at(
    code: str, key: str, message: str, option: str = "", hint: Hint = "", severity: Severity = Severity.ERROR, **parameters: Parameter
) -> Finding:
    """Create a validation result for the section `key` of the configuration. It takes no defaults from the code table.

    An edit that introduces an error is rejected. If concurrent edits produce an error anyway, the option is ignored.
    `parameters` work as in `finding`.
    """
    result = Finding(Code(code), message, hint, severity, key=key, option=option)
    if not parameters:
        return result
    return result._replace(message=message.format_map(parameters), parameters=tuple(parameters.items()), template=message)


Note = Finding | str
"""A note of a node about itself: a finding if it has parameters, or else the result of `encode_note`."""


def encode_note(code: Code, message: str) -> str:
    """Return the form in which a node's cell carries a note about that node. A note without details is just its code."""
    return f"{code}: {message}"


def decode_note(note: Note) -> Finding:
    """Return a note from a node's cell as a finding, with the defaults from the code table unless the code is from another version."""
    if isinstance(note, Finding):
        return note
    code, _, message = note.partition(": ")
    return finding(Code(code), message) if lookup_condition(code) is not None else Finding(Code(code), message)
