"""Which LUN a text names, by all that is known of the cluster's LUNs: how people call one is theirs to choose.

In this order: a section's own letters, an alias, a WWID that a node sees, what the text means as a notation of one of these, and last what
hosts call their devices (`sdb`, `dm-3`, `/dev/mapper/mpatha`). Such a name is the asked node's; nothing is written by it where another
node calls another LUN so.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from functools import cached_property

from apply.config.wwid_digits import WwidDigits
from apply.options.problems import shown
from apply.options.wwid import check_wwid, read_wwid
from apply.options.wwid_notations import PARTITION, clean, meaning, odd_length
from store.document import WWID_PREFIX, Document
from store.errors import UsageError, listed

HostNames = Mapping[str, Mapping[str, str]]
"""By node: what it calls its devices, and the WWID of the LUN behind each."""

_OF_DEVICES = ("/dev/disk/by-id/dm-name-", "/dev/mapper/", "/dev/", "dm-name-")
_NEAR = 2
"""So many characters next to each other may differ between what is typed and what is meant."""


class LunNames:
    """The names of one moment. What costs time is asked for only when a text is nothing simpler."""

    def __init__(
        self, document: Document, aliases: Mapping[str, str], seen: Callable[[], Collection[str]], hosts: Callable[[], HostNames], here: str
    ) -> None:
        """`aliases` are those in force, to their WWIDs; `seen()` the WWIDs that nodes see; `here` is the node that is asked."""
        self._stored = {key.removeprefix(WWID_PREFIX): options for key, options in document.items() if key.startswith(WWID_PREFIX)}
        self._aliases = aliases
        self._ask_seen, self._ask_hosts = seen, hosts
        self._here = here

    @cached_property
    def seen(self) -> Collection[str]:
        """The WWIDs that nodes see."""
        return self._ask_seen()

    @cached_property
    def _hosts(self) -> HostNames:
        return self._ask_hosts()

    @cached_property
    def _named(self) -> Mapping[str, list[str]]:
        """The WWIDs of each alias, as the sections have them: edits that met may have given it twice."""
        named: dict[str, list[str]] = {}
        for wwid, options in self._stored.items():
            if "alias" in options:
                named.setdefault(options["alias"], []).append(wwid)
        return named

    def find(self, text: str, *, writing: bool = False) -> str | None:
        """The WWID of the LUN that is stored or seen and that the text names; None if there is none.

        `writing`: UsageError `ambiguous-alias` or `ambiguous-name` for a name that more than one LUN has.
        """
        words = _words(text)
        for word in words:
            if word in self._stored:
                return word
        for word in words:
            if writing and len(named := self._named.get(word, ())) > 1:
                message = f"{shown(word)} is the alias of {' and '.join(named)}"
                raise UsageError(message, code="ambiguous-alias", hint="name the LUN by its WWID")
            if word in self._aliases or word in self._named:
                return self._aliases.get(word) or self._named[word][0]
        return self._by_notation(text, words) or self._by_host(words, writing=writing)

    def existing(self, text: str, *, writing: bool = False) -> str:
        """The same, or what the text means where nobody knows such a LUN."""
        found = self.find(text, writing=writing)
        if found is None:
            told = meaning(text)
            found = told.wwids[0] if told.wwids and not told.fault else text
        return found

    def new(self, text: str) -> str:
        """The WWID of a LUN that is to be allow-listed, known or not; UsageError `bad-wwid` if the text means none, or as in `find`.

        One of an odd length is taken as it stands, as ever: that no node sees it, and why, is a warning
        (`apply.config.checks.unseen_luns`).
        """
        if (found := self.find(text, writing=True)) is not None:
            return found
        try:
            return check_wwid(text) if odd_length(text) else read_wwid(text)
        except UsageError as fault:
            near = self._contained_in(text) or nearest(_words(text)[-1], self.seen)
            raise UsageError(fault.message, code=fault.code, hint=f"did you mean {near}?" if near else fault.hint) from None

    def key_in_document(self, key: str) -> str:
        """The key of a section in a file, of a LUN by the WWID that its header means."""
        return WWID_PREFIX + self.in_document(key.removeprefix(WWID_PREFIX)) if key.startswith(WWID_PREFIX) else key

    def in_document(self, text: str) -> str:
        """The WWID that a section's header in a file means: no alias, and no host's name. One that means none stays as it is."""
        if text in self._stored:
            return text
        told = meaning(text)
        if len(told.wwids) == 1 and not told.fault:
            return told.wwids[0]
        return self._by_notation(text, (text,)) or (text if told.fault or not told.wwids else told.wwids[0])

    def missing(self, text: str) -> UsageError:
        """The refusal of a text that names no LUN of which there is anything to show, with what was probably meant."""
        if (found := self.find(text)) is not None and found not in self._stored:
            hint = f"`pathmesh lun scan` shows who sees it; `pathmesh lun add {found}` allows it"
            return UsageError(f"LUN {found}: it is seen, but not allow-listed, and no node has a map of it", code="not-found", hint=hint)
        if not clean(text):
            return UsageError("the name of the LUN is empty", code="not-found", hint="see `pathmesh lun ls`")
        return UsageError(f"LUN {text[:140]}: nobody sees it and it is not allow-listed", code="not-found", hint=self.hint(text))

    def hint(self, text: str) -> str:
        """What somebody probably meant by a text that names no LUN."""
        word = _words(text)[-1]
        told = meaning(text)
        elsewhere = [f"on {node} that is {names[word]}" for node, names in sorted(self._hosts.items()) if word in names]
        if elsewhere:
            return listed(elsewhere, 4)
        near = self._contained_in(text) or nearest(word, [*self._named, *self._stored, *self.seen])
        if near is not None:
            wwid = self._aliases.get(near)
            return f"did you mean {near}{f' ({wwid})' if wwid else ''}?"
        if told.fault:
            return told.fault + (f": did you mean {' or '.join(told.instead)}?" if told.instead else "")
        return "see `pathmesh lun ls` and `pathmesh lun scan`"

    def _contained_in(self, text: str) -> str | None:
        """Return the known LUN whose digits the text contains. A visible LUN comes first, because a stored WWID may be mistyped too."""
        return WwidDigits(self.seen).contained_in(text) or WwidDigits(self._stored).contained_in(text)

    def _by_notation(self, text: str, words: Iterable[str]) -> str | None:
        """The one known LUN that a text may mean; a section goes before what is only seen."""
        candidates = dict.fromkeys((*words, *meaning(text).wwids))
        for known in (self._stored, self.seen):
            found = [wwid for wwid in candidates if wwid in known]
            if found:
                return found[0] if len(found) == 1 else None
        return None

    def _by_host(self, words: Iterable[str], *, writing: bool) -> str | None:
        for word in words:
            found = self._hosts.get(self._here, {}).get(word)
            if found is None:
                continue
            said = {node: names[word] for node, names in sorted(self._hosts.items()) if word in names}
            if writing and len({*said.values()}) > 1:
                told = listed([f"{wwid} on {node}" for node, wwid in said.items()], 8)
                hint = f"name the LUN by its WWID: on {self._here}, which was asked, it is {found}"
                raise UsageError(f"{shown(word)} is not the same LUN on all nodes: {told}", code="ambiguous-name", hint=hint)
            return found
        return None


def nearest(word: str, names: Iterable[str]) -> str | None:
    """The name that a slip of the finger away from `word`: case, or a few characters in one place; None if there is none."""
    small = word.casefold()
    best = min(((_apart(small, name.casefold()), name) for name in names if name), default=None)
    return best[1] if best is not None and best[0] <= min(_NEAR, len(word) // 4) else None


def _apart(one: str, other: str) -> int:
    """How many characters, of the longer text, lie between the common beginning and the common end of two texts."""
    most, least = max(len(one), len(other)), min(len(one), len(other))
    if most - least > _NEAR:
        return most
    begin = _common(one, other, least)
    return most - begin - _common(one[::-1], other[::-1], least - begin)


def _common(one: str, other: str, most: int) -> int:
    """How many characters two texts have in common at their beginning, at most so many."""
    least = 0
    while least < most:
        middle = (least + most + 1) // 2
        if other.startswith(one[:middle]):
            least = middle
        else:
            most = middle - 1
    return least


def _words(text: str) -> tuple[str, ...]:
    """The text, without what stands around it, without the folder of devices before it, and as the disk of a partition; each once."""
    word = clean(text)
    bare = next((word.removeprefix(folder) for folder in _OF_DEVICES if word.startswith(folder)), word)
    return tuple(dict.fromkeys((text, word, bare, bare if bare == word else PARTITION.sub("", bare))))
