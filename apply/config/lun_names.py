"""Resolution of the many names by which a user may refer to a LUN, and suggestions for a mistyped name or WWID.

A text is tried as the exact WWID of a section, as an alias, as a WWID that a node sees, as another notation of these, and last as a
host's device name (`sdb`, `dm-3`, `/dev/mapper/mpatha`). A device name is resolved on the node that was asked. It is rejected for
writes if another node uses the same name for a different LUN.
"""

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import cached_property
from itertools import takewhile
from operator import eq

from apply.options.wwid import check_wwid, parse_wwid
from apply.options.wwid_notations import PARTITION, interpret_wwid, naa_length_error, resembles_wwid, strip_decoration
from store.document import WWID_PREFIX, Document
from store.errors import UsageError, abbreviate_list, append_hint, quote_for_message
from store.limits import limit
from store.shell import shell_command

DeviceNamesByNode = Mapping[str, Mapping[str, str]]
"""By node: its device names, each with the WWID of its LUN."""
MapsByName = Callable[[str], Iterable[tuple[str, str]]]
"""Returns the node and the WWID of each map that has a name, or had it when its node last saw the map."""

_DEVICE_PREFIXES = ("/dev/disk/by-id/dm-name-", "/dev/mapper/", "/dev/", "dm-name-")
_MAX_TYPO_LENGTH = 2
"""The maximum number of adjacent characters that may differ in a typo."""

_PUNCTUATION = re.compile(r"[^0-9a-z]")
_NUMERIC_WWID = re.compile(r"(?:[23]|eui|uuid)([0-9a-f]{16}|[0-9a-f]{32})")
"""The identifier without the prefix that Linux adds, which arrays and hypervisors do not show."""
_MIN_IDENTIFIER_LENGTH = 12
"""A shorter identifier could occur in a text by chance."""


class LunNames:
    """A snapshot of the names of all LUNs. Expensive sources are queried only if the simpler lookups fail."""

    def __init__(
        self,
        document: Document,
        aliases: Mapping[str, str],
        get_visible: Callable[[], Collection[str]],
        get_host_names: Callable[[], DeviceNamesByNode],
        local_node: str,
        maps_named: MapsByName = lambda _: (),
        is_retired: Callable[[str], bool] = lambda _: False,
    ) -> None:
        """`aliases` maps the effective aliases to WWIDs, `get_visible()` returns the WWIDs that nodes see, and `local_node` is asked."""
        self._stored = {key.removeprefix(WWID_PREFIX): options for key, options in document.items() if key.startswith(WWID_PREFIX)}
        self._aliases = aliases
        self._get_visible, self._get_host_names = get_visible, get_host_names
        self._local_node = local_node
        self._maps_named = maps_named
        self._is_retired = is_retired

    @cached_property
    def visible(self) -> Collection[str]:
        """The WWIDs that nodes see."""
        return self._get_visible()

    @cached_property
    def _host_names(self) -> DeviceNamesByNode:
        return self._get_host_names()

    @cached_property
    def _wwids_by_alias(self) -> Mapping[str, list[str]]:
        """The WWIDs of each stored alias. Concurrent edits may have given the same alias to several LUNs."""
        wwids_by_alias: dict[str, list[str]] = {}
        for wwid, options in self._stored.items():
            if "alias" in options:
                wwids_by_alias.setdefault(options["alias"], []).append(wwid)
        return wwids_by_alias

    def find(self, text: str, *, writing: bool = False) -> str | None:
        """Return the WWID of the stored or visible LUN that `text` names, or None.

        With `writing`, raise UsageError `ambiguous-alias` or `ambiguous-name` if several LUNs have the name.
        """
        words = _variants(text)
        for word in words:
            if word in self._stored:
                return word
        for word in words:
            if writing and len(wwids := self._wwids_by_alias.get(word, ())) > 1:
                message = f"{quote_for_message(word)} is the alias of {' and '.join(wwids)}"
                raise UsageError(message, code="ambiguous-alias", hint="Specify the LUN by its WWID")
            if word in self._aliases or word in self._wwids_by_alias:
                return self._aliases.get(word) or self._wwids_by_alias[word][0]
        return self._by_notation(text, words) or self._by_host(words, writing=writing)

    def resolve_existing(self, text: str, *, writing: bool = False) -> str:
        """Return the result of `find` or, if no such LUN is known, the WWID that the text denotes."""
        wwid = self.find(text, writing=writing)
        if wwid is None:
            parsed = interpret_wwid(text)
            wwid = parsed.wwids[0] if parsed.wwids and not parsed.error else text
        return wwid

    def resolve_new(self, text: str) -> str:
        """Return the WWID of a known or unknown LUN that is to be allow-listed.

        Raise UsageError `bad-wwid` if the text denotes no WWID, or the errors of `find`. A WWID of unusual length is accepted
        unchanged. `apply.config.checks.unseen_luns` then warns that no node sees it, and explains why.
        """
        if (wwid := self.find(text, writing=True)) is not None:
            return wwid
        try:
            return check_wwid(text) if naa_length_error(text) else parse_wwid(text)
        except UsageError as error:
            similar = self._contained_in(text) or closest_name(_variants(text)[-1], self.visible)
            raise UsageError(error.message, code=error.code, hint=f"Did you mean {similar}?" if similar else error.hint) from None

    def resolve_key(self, key: str) -> str:
        """Normalize the key of a section in a file: a LUN's key gets the WWID that its header denotes."""
        return WWID_PREFIX + self.resolve_header(key.removeprefix(WWID_PREFIX)) if key.startswith(WWID_PREFIX) else key

    def resolve_header(self, text: str) -> str:
        """Return the WWID that a section header in a file denotes, or else `text`. Aliases and device names are not resolved."""
        if text in self._stored:
            return text
        parsed = interpret_wwid(text)
        if len(parsed.wwids) == 1 and not parsed.error:
            return parsed.wwids[0]
        return self._by_notation(text, (text,)) or (text if parsed.error or not parsed.wwids else parsed.wwids[0])

    def not_found_error(self, text: str, *, may_be_new: bool = False) -> UsageError:
        """Return the `not-found` error for a text that names no LUN that can be shown, with a suggestion.

        With `may_be_new`, a WWID also gets the advice to scan for it. WWIDs of one array are similar, so a suggestion is not enough.
        """
        if (wwid := self.find(text)) is not None and wwid not in self._stored:
            hint = f"Run `pathmesh lun scan` to list the nodes that see the LUN. {self.unconfigured_hint(wwid)}"
            return UsageError(f"LUN {wwid} is visible, but it is not configured and no node has a map for it", code="not-found", hint=hint)
        if not strip_decoration(text):
            return UsageError("the LUN name is empty", code="not-found", hint="Run `pathmesh lun ls` to list the LUNs")
        hint = self.hint(text)
        if may_be_new and resembles_wwid(text):
            hint = append_hint(hint, "If the array has just presented the LUN, run `pathmesh lun rescan`")
        message = f"LUN {text[:140]} is not configured and is not visible on any node"
        return UsageError(message, code="not-found", hint=hint).with_parameters(unknown_lun=text[:140])

    def unconfigured_hint(self, wwid: str) -> str:
        """Return the next step for a LUN that is visible, but not configured."""
        if self._is_retired(wwid):
            return f"It was retired and is back, so run `{shell_command('pathmesh', 'lun', 'retire', wwid)}` again"
        return f"To add it, run `{shell_command('pathmesh', 'lun', 'add', wwid)}`"

    def hint(self, text: str) -> str:
        """Return a hint that suggests which LUN was intended by an unknown name."""
        word = _variants(text)[-1]
        parsed = interpret_wwid(text)
        elsewhere = [f"{names[word]} on {node}" for node, names in sorted(self._host_names.items()) if word in names]
        if elsewhere:
            return f"This name refers to {abbreviate_list(elsewhere, 4)}"
        similar = self._contained_in(text) or closest_name(word, [*self._wwids_by_alias, *self._stored, *self.visible])
        if similar is not None:
            wwid = self._aliases.get(similar)
            return f"Did you mean {similar}{f' ({wwid})' if wwid else ''}?"
        if parsed.error:
            return f"This is not a WWID: {parsed.error}" + (
                f". Did you mean {' or '.join(parsed.suggestions)}?" if parsed.suggestions else ""
            )
        return "Run `pathmesh lun ls` to list the configured LUNs, or `pathmesh lun scan` to find others"

    def _contained_in(self, text: str) -> str | None:
        """Return the known LUN whose digits the text contains. A visible LUN comes first, because a stored WWID may be mistyped too."""
        return WwidDigits(self.visible).contained_in(text) or WwidDigits(self._stored).contained_in(text)

    def _by_notation(self, text: str, words: Iterable[str]) -> str | None:
        """Return the only known LUN that the text can denote. A stored LUN takes precedence over one that is only visible."""
        candidates = dict.fromkeys((*words, *interpret_wwid(text).wwids))
        for source in (self._stored, self.visible):
            matches = [wwid for wwid in candidates if wwid in source]
            if matches:
                return matches[0] if len(matches) == 1 else None
        return None

    def _by_host(self, words: Iterable[str], *, writing: bool) -> str | None:
        for word in words:
            local_wwid = self._host_names.get(self._local_node, {}).get(word)
            if writing:
                self._require_one_meaning(word, local_wwid)
            if local_wwid is not None:
                return local_wwid
        return None

    def _require_one_meaning(self, word: str, local_wwid: str | None) -> None:
        uses = {(node, names[word]) for node, names in self._host_names.items() if word in names}.union(self._maps_named(word))
        if len({wwid for _, wwid in uses}) < 2:
            return
        hint = "Specify the LUN by its WWID"
        if local_wwid is not None:
            hint += f". On {self._local_node}, which received the request, the WWID is {local_wwid}"
        message = f"{quote_for_message(word)} is not the same LUN on all nodes: {list_candidates(uses)}"
        raise UsageError(message, code="ambiguous-name", hint=hint)


def list_candidates(uses: Iterable[tuple[str, str]]) -> str:
    """Return a list of the LUNs that a name can mean, given as node and WWID. Each LUN appears once, with its nodes."""
    nodes_by_wwid: dict[str, list[str]] = {}
    for node, wwid in sorted(uses):
        nodes_by_wwid.setdefault(wwid, []).append(node)
    return abbreviate_list([f"{wwid} on {abbreviate_list(nodes, 3)}" for wwid, nodes in nodes_by_wwid.items()], 8)


def closest_name(word: str, names: Iterable[str]) -> str | None:
    """Return the name that differs from `word` only by case or by a few adjacent characters, or None."""
    folded = word.casefold()
    best = min(((_typo_distance(folded, name.casefold()), name) for name in names if name), default=None)
    return best[1] if best is not None and best[0] <= min(_MAX_TYPO_LENGTH, len(word) // 4) else None


def _typo_distance(left: str, right: str) -> int:
    """Return how many characters of the longer text lie between the common prefix and the common suffix."""
    longer, shorter = max(len(left), len(right)), min(len(left), len(right))
    if longer - shorter > _MAX_TYPO_LENGTH:
        return longer
    prefix = _common_prefix_length(left, right)
    return longer - prefix - _common_prefix_length(left[prefix:][::-1], right[prefix:][::-1])


def _common_prefix_length(left: str, right: str) -> int:
    return sum(takewhile(bool, map(eq, left, right)))


def _variants(text: str) -> tuple[str, ...]:
    """Return the distinct variants of a text: as is, without decoration, without a device directory, and without a partition suffix."""
    word = strip_decoration(text)
    bare = next((word.removeprefix(folder) for folder in _DEVICE_PREFIXES if word.startswith(folder)), word)
    return tuple(dict.fromkeys((text, word, bare, bare if bare == word else PARTITION.sub("", bare))))


class WwidDigits:
    """An index of WWIDs by their identifiers, ignoring case and punctuation.

    It finds the LUN in a text such as `san:WWID`, a WWID with dashes, or VMware's `vml.…`. A match is only ever suggested to the user.
    It never selects a LUN, because the rest of the text is not understood.
    """

    def __init__(self, wwids: Iterable[str]) -> None:
        self._wwids = {_identifier(wwid): wwid for wwid in sorted(wwids)}
        self._lengths = sorted({len(identifier) for identifier in self._wwids if len(identifier) >= _MIN_IDENTIFIER_LENGTH}, reverse=True)

    def contained_in(self, text: str) -> str | None:
        """Return the WWID with the longest identifier that the text contains, unless that WWID is the text itself."""
        plain = _strip_punctuation(text[: limit("wwid_search_chars")])
        pieces = (plain[start : start + length] for length in self._lengths for start in range(len(plain) - length + 1))
        wwid = next((self._wwids[piece] for piece in pieces if piece in self._wwids), None)
        return None if wwid == text else wwid


def _strip_punctuation(text: str) -> str:
    return _PUNCTUATION.sub("", text.lower())


def _identifier(wwid: str) -> str:
    plain = _strip_punctuation(wwid)
    numeric = _NUMERIC_WWID.fullmatch(plain)
    return numeric[1] if numeric else plain
