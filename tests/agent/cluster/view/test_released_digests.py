"""Stability of the configuration digests, which nodes compare and scripts store. The values are from commit 048aaa6."""

from agent.cluster.view.config_text_cache import ConfigTextCache
from store.section_config import apply_digest, config_digest, text_digest

LUN = "wwid/360014050000000100004000800000000"
DOCUMENT = {
    "storage/vg": {"type": "lvm", "vgname": "vg", "shared": "1", "nodes": "n1,n2", "content": "images"},
    LUN: {"no-path-retry": "queue", "alias": "pool", "comment": "Käse: 100 % = all\nsecond line"},
    "wwid/eui.0123456789abcdef": {"disable": "1"},
    "wwid/360014050000000100004000800000001": {},
    "defaults": {"polling-interval": "5", "find-multipaths": "strict"},
}
OVERRIDES = 'blacklist {\n\tdevnode "^sda$"\n}\n'
CONFIG_DIGEST = "01de1dfa9a3e882d49aa84f8c60296c403759e61a6f29d7443ea8cfc53b408ce"
APPLY_DIGEST = "ffccf80b64d478c37da8cb0b749521013cde72800bde1e51cd4fe783be8da2ad"


def test_the_digests_are_the_released_ones_whatever_was_written_before() -> None:
    texts = ConfigTextCache()
    texts({LUN: {"alias": "other"}, "defaults": DOCUMENT["defaults"], "wwid/36001405000000010000400080000000f": {}})
    assert text_digest(texts(DOCUMENT)) == config_digest(DOCUMENT) == CONFIG_DIGEST
    assert apply_digest(CONFIG_DIGEST, text_digest(OVERRIDES)) == APPLY_DIGEST
