"""The sections that this host has in effect, so that it can keep them when the edits that made them fall."""

from collections.abc import Collection, Mapping

import msgspec

from agent.view.config_view import ConfigView
from store.document import Document, differing
from store.kv import Records

_KIND = "in-effect"
_DIGEST = "/digest"
"""No section has this key."""
_decoder = msgspec.msgpack.Decoder(tuple[dict[str, str], tuple[int, bytes]])


class SectionsInEffect:
    """One record a section, and one with the digest of all."""

    def __init__(self, records: Records) -> None:
        self._records = records
        self._digest = ""
        self._noted: tuple[Document, Mapping[str, tuple[int, bytes]]] | None = None

    async def note(self, config: ConfigView) -> None:
        """The host has this configuration now."""
        if config.apply_digest == self._digest:
            return
        before, self._noted, self._digest = self._noted, None, ""  # after a write that fails, the disk is asked
        if before is None:
            stored = await self._records.load(_KIND)
            put, gone = dict(_encoded(config, config.document).items() - stored.items()), stored.keys() - config.document.keys() - {_DIGEST}
        else:
            document, order = before
            moved = differing(document, config.document) | differing(order, config.order)
            put, gone = _encoded(config, moved & config.document.keys()), (moved & document.keys()).difference(config.document)
        if put or gone:
            await self._records.change(_KIND, put, gone)
        self._noted, self._digest = (config.document, config.order), config.apply_digest

    async def kept(self, config: ConfigView, keys: Collection[str], applied: str | None) -> ConfigView | None:
        """The configuration with these sections as the host has them. None if the records are not of what it has, the digest `applied`."""
        stored = await self._records.load(_KIND)
        if _DIGEST not in stored or (applied and stored[_DIGEST] != applied.encode()):
            return None
        return config.but({key: _decoder.decode(stored[key]) if key in stored else None for key in keys})


def _encoded(config: ConfigView, keys: Collection[str]) -> dict[str, bytes]:
    """The records of these sections, and that of the digest."""
    return {key: msgspec.msgpack.encode((config.document[key], config.order[key])) for key in keys} | {
        _DIGEST: config.apply_digest.encode()
    }
