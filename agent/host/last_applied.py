"""A durable copy of the configuration sections that this host last applied, for revoked edits and for trials in conflict."""

from collections.abc import Collection, Mapping

import msgspec

from agent.cluster.view.config_view import ConfigView
from store.document import Document, changed_keys
from store.kv import Records

_KIND = "in-effect"
_DIGEST = "/digest"
"""The name of the digest record. It cannot collide with a section key."""
_decoder = msgspec.msgpack.Decoder(tuple[dict[str, str], tuple[int, bytes]])


class LastAppliedSections:
    """A store with one record per applied section, and one record with the apply digest."""

    def __init__(self, records: Records) -> None:
        self._records = records
        self._digest = ""
        self._recorded: tuple[Document, Mapping[str, tuple[int, bytes]]] | None = None

    async def record(self, config: ConfigView) -> None:
        """Record that the host has applied this configuration."""
        if config.apply_digest == self._digest:
            return
        before, self._recorded, self._digest = self._recorded, None, ""  # if the write fails, the next call reloads from disk
        if before is None:
            stored = await self._records.load(_KIND)
            put = dict(_encode_records(config, config.document).items() - stored.items())
            removed = stored.keys() - config.document.keys() - {_DIGEST}
        else:
            document, order = before
            changed = changed_keys(document, config.document) | changed_keys(order, config.order)
            put = _encode_records(config, changed & config.document.keys())
            removed = (changed & document.keys()).difference(config.document)
        if put or removed:
            await self._records.change(_KIND, put, removed)
        self._recorded, self._digest = (config.document, config.order), config.apply_digest

    async def restore_sections(self, config: ConfigView, keys: Collection[str] | None, applied: str | None) -> ConfigView | None:
        """Return `config` with the sections `keys`, or with all sections, reset to their last applied values.

        Return None if there are no records, or if they do not match the digest `applied`.
        """
        stored = await self._records.load(_KIND)
        if _DIGEST not in stored or (applied and stored[_DIGEST] != applied.encode()):
            return None
        if keys is None:
            keys = {*config.document, *stored} - {_DIGEST}
        return config.with_sections({key: _decoder.decode(stored[key]) if key in stored else None for key in keys})


def _encode_records(config: ConfigView, keys: Collection[str]) -> dict[str, bytes]:
    """Return the records of these sections and the digest record."""
    sections = {key: msgspec.msgpack.encode((config.document[key], config.order[key])) for key in keys}
    return sections | {_DIGEST: config.apply_digest.encode()}
