"""A linear-time matcher for POSIX extended regular expressions, as multipathd uses them.

On the first match, the syntax tree is compiled to a nondeterministic finite automaton (NFA). The matcher tracks all active states
simultaneously and never backtracks, so no expression can be slow (Thompson 1968).
"""

from functools import lru_cache

from apply.options.posix_regex_parser import MAX_STATES, WORD, Assert, Byte, Either, ExpressionError, Node, Repeat, Series, read, size


class Rule:
    """One regular expression. Like regexec, it matches anywhere in a text. An `inverted` rule negates the result."""

    def __init__(self, text: str, tree: Node, *, inverted: bool = False) -> None:
        self.text = text
        self.size = size(tree)
        """The number of states of the automaton, which is not built until the first match."""
        self.inverted = inverted
        self._tree = tree
        self._automaton: _Automaton | None = None

    def matches(self, subject: str) -> bool:
        """Return whether the rule applies to `subject`."""
        if self._automaton is None:
            self._automaton = _Automaton(self._tree)
        return self._automaton.finds(_bytes(subject)) is not self.inverted


@lru_cache(maxsize=1024)
def read_rule(text: str, *, invertible: bool = True) -> Rule:
    """Compile a regular expression. Raise ExpressionError if it is invalid.

    With `invertible`, a leading `!` inverts the rule and a leading `\\!` is a literal `!`, as in blacklists and their exceptions.
    """
    inverted = invertible and text.startswith("!")
    pattern = text[1:] if inverted or (invertible and text.startswith("\\!")) else text
    return Rule(text, read(_bytes(pattern)), inverted=inverted)


def compile_rule(text: str) -> Rule | None:
    """Compile a regular expression, or return None if it is invalid."""
    try:
        return read_rule(text)
    except ExpressionError:
        return None


def _bytes(text: str) -> bytes:
    return text.encode("utf-8", "surrogatepass")


_START, _END = "start", "end"
_Op = tuple[int, str, tuple[int, ...]]
"""An NFA state: the mask of the bytes that it consumes (0 for none), its assertion (or ""), and its successor states."""


class _Automaton:
    """The NFA of one expression, with a cache of the transitions computed so far."""

    def __init__(self, tree: Node) -> None:
        self._ops: list[_Op] = [(0, "", ())]  # state 0 is the match
        self._first = self._add(tree, 0)
        self._steps: dict[tuple[frozenset[int], str, str, int], frozenset[int] | None] = {}

    def finds(self, subject: bytes) -> bool:
        """Return whether the expression matches anywhere in `subject`."""
        states = frozenset((self._first,))
        before = _START
        for byte in subject:
            after = _side(byte)
            key = (states, before, after, byte)
            if key not in self._steps:
                if len(self._steps) >= MAX_STATES:
                    self._steps.clear()
                self._steps[key] = self._step(*key)
            following = self._steps[key]
            if following is None:
                return True
            states, before = following, after
        return 0 in self._closure(states, before, _END)

    def _step(self, states: frozenset[int], before: str, after: str, byte: int) -> frozenset[int] | None:
        """Return the states after consuming `byte`, or None if a match ended before it.

        The result always includes the start state, because a match can begin anywhere.
        """
        reached = self._closure(states, before, after)
        if 0 in reached:
            return None
        ops = (self._ops[state] for state in reached)
        return frozenset({self._first, *(target for mask, _, targets in ops if mask >> byte & 1 for target in targets)})

    def _closure(self, states: frozenset[int], before: str, after: str) -> set[int]:
        """Return the epsilon closure: all states that are reachable at this position without consuming a byte."""
        reached = set(states)
        queue = list(states)
        while queue:
            mask, assertion, targets = self._ops[queue.pop()]
            if mask or (assertion and not _holds(assertion, before, after)):
                continue
            for target in targets:
                if target not in reached:
                    reached.add(target)
                    queue.append(target)
        return reached

    def _add(self, node: Node, behind: int) -> int:
        """Add the states for `node`, leading to `successor`, and return the entry state."""
        match node:
            case Byte(mask):
                # An empty set matches nothing, so it has no successor.
                return self._state(mask, "", (behind,) if mask else ())
            case Assert(kind):
                return self._state(0, kind, (behind,))
            case Series(parts):
                for part in reversed(parts):
                    behind = self._add(part, behind)
                return behind
            case Either(parts):
                return self._state(0, "", tuple(self._add(part, behind) for part in parts))
            case Repeat(part, min_count, max_count):
                if max_count is None:
                    loop = self._state(0, "", ())
                    self._ops[loop] = (0, "", (self._add(part, loop), behind))
                    behind = loop
                else:
                    for _ in range(max_count - min_count):
                        behind = self._state(0, "", (self._add(part, behind), behind))
                for _ in range(min_count):
                    behind = self._add(part, behind)
                return behind

    def _state(self, mask: int, place: str, targets: tuple[int, ...]) -> int:
        self._ops.append((mask, place, targets))
        return len(self._ops) - 1


def _side(byte: int) -> str:
    return "word" if WORD >> byte & 1 else "other"


def _holds(place: str, before: str, after: str) -> bool:
    """Return whether an assertion is true between two characters of the given classes."""
    left, right = before == "word", after == "word"
    match place:
        case "^":
            return before == _START
        case "$":
            return after == _END
        case "b":
            return left != right
        case "B":
            return left == right
        case "<":
            return right and not left
        case _:
            return left and not right
