"""A linear-time matcher for POSIX extended regular expressions, as multipathd uses them.

On the first match, the syntax tree is compiled to a nondeterministic finite automaton (NFA). The matcher tracks all active states
simultaneously and never backtracks, so no expression can be slow (Thompson 1968).
"""

from functools import lru_cache

from apply.options.posix_regex_parser import (
    MAX_REGEX_STATES,
    WORD_MASK,
    Alternation,
    Assertion,
    ByteSet,
    Concatenation,
    ExpressionError,
    RegexNode,
    Repeat,
    count_nfa_states,
    parse_regex,
)


class Regex:
    """One regular expression. Like regexec, it matches anywhere in a text. An `inverted` rule negates the result."""

    def __init__(self, text: str, tree: RegexNode, *, inverted: bool = False) -> None:
        self.text = text
        self.size = count_nfa_states(tree)
        """The number of states of the automaton, which is not built until the first match."""
        self.inverted = inverted
        self._tree = tree
        self._automaton: _Automaton | None = None

    def matches(self, subject: str) -> bool:
        """Return whether the rule applies to `subject`."""
        if self._automaton is None:
            self._automaton = _Automaton(self._tree)
        return self._automaton.search(_encode(subject)) is not self.inverted


@lru_cache(maxsize=1024)
def compile_regex(text: str, *, invertible: bool = True) -> Regex:
    """Compile a regular expression. Raise ExpressionError if it is invalid.

    With `invertible`, a leading `!` inverts the rule and a leading `\\!` is a literal `!`, as in blacklists and their exceptions.
    """
    inverted = invertible and text.startswith("!")
    pattern = text[1:] if inverted or (invertible and text.startswith("\\!")) else text
    return Regex(text, parse_regex(_encode(pattern)), inverted=inverted)


def try_compile_regex(text: str) -> Regex | None:
    """Compile a regular expression, or return None if it is invalid."""
    try:
        return compile_regex(text)
    except ExpressionError:
        return None


def exact_pattern(text: str) -> str:
    """Return a quoted expression for multipath.conf that matches only this text. A backtick would end it in a hint, so it becomes a dot."""
    escaped = "".join(f"\\{char}" if char in r"\.[^$*+?(){}|" else char for char in text)
    return '"^' + escaped.replace('"', '""').replace("`", ".") + '$"'


def _encode(text: str) -> bytes:
    return text.encode("utf-8", "surrogatepass")


_START, _END = "start", "end"
_State = tuple[int, str, tuple[int, ...]]
"""An NFA state: the mask of the bytes that it consumes (0 for none), its assertion (or ""), and its successor states."""


class _Automaton:
    """The NFA of one expression, with a cache of the transitions computed so far."""

    def __init__(self, tree: RegexNode) -> None:
        self._states: list[_State] = [(0, "", ())]  # state 0 is the match
        self._start = self._add(tree, 0)
        self._transition_cache: dict[tuple[frozenset[int], str, str, int], frozenset[int] | None] = {}

    def search(self, subject: bytes) -> bool:
        """Return whether the expression matches anywhere in `subject`."""
        states = frozenset((self._start,))
        before = _START
        for byte in subject:
            after = _char_class(byte)
            key = (states, before, after, byte)
            if key not in self._transition_cache:
                if len(self._transition_cache) >= MAX_REGEX_STATES:
                    self._transition_cache.clear()
                self._transition_cache[key] = self._step(*key)
            following = self._transition_cache[key]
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
        ops = (self._states[state] for state in reached)
        return frozenset({self._start, *(target for mask, _, targets in ops if mask >> byte & 1 for target in targets)})

    def _closure(self, states: frozenset[int], before: str, after: str) -> set[int]:
        """Return the epsilon closure: all states that are reachable at this position without consuming a byte."""
        reached = set(states)
        queue = list(states)
        while queue:
            mask, assertion, targets = self._states[queue.pop()]
            if mask or (assertion and not _assertion_is_true(assertion, before, after)):
                continue
            for target in targets:
                if target not in reached:
                    reached.add(target)
                    queue.append(target)
        return reached

    def _add(self, node: RegexNode, successor: int) -> int:
        """Add the states for `node`, leading to `successor`, and return the entry state."""
        match node:
            case ByteSet(mask):
                # An empty set matches nothing, so it has no successor.
                return self._add_state(mask, "", (successor,) if mask else ())
            case Assertion(kind):
                return self._add_state(0, kind, (successor,))
            case Concatenation(parts):
                for part in reversed(parts):
                    successor = self._add(part, successor)
                return successor
            case Alternation(parts):
                return self._add_state(0, "", tuple(self._add(part, successor) for part in parts))
            case Repeat(part, min_count, max_count):
                if max_count is None:
                    loop = self._add_state(0, "", ())
                    self._states[loop] = (0, "", (self._add(part, loop), successor))
                    successor = loop
                else:
                    for _ in range(max_count - min_count):
                        successor = self._add_state(0, "", (self._add(part, successor), successor))
                for _ in range(min_count):
                    successor = self._add(part, successor)
                return successor

    def _add_state(self, mask: int, assertion: str, targets: tuple[int, ...]) -> int:
        self._states.append((mask, assertion, targets))
        return len(self._states) - 1


def _char_class(byte: int) -> str:
    return "word" if WORD_MASK >> byte & 1 else "other"


def _assertion_is_true(assertion: str, before: str, after: str) -> bool:
    """Return whether an assertion is true between two characters of the given classes."""
    left, right = before == "word", after == "word"
    match assertion:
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
