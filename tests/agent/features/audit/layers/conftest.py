"""The host of the tests of the layers."""

import pytest

from agent.features.audit.facts import layers as layer_readers
from agent.features.audit.layers.model import Layer, returns
from apply.cells.audit.layers import Kind
from tests.agent.features.audit.layers.layer_host import LayerHost


@pytest.fixture
def host(tmp_path, monkeypatch):
    """The host, with a network that returns. The real one would be this machine's."""
    interface = Layer(Kind.INTERFACE, "eth1", returns("its manager starts it"))

    async def network_layers(host, boot, peers):
        return {key: [interface] for key in peers}

    monkeypatch.setattr(layer_readers, "network_layers", network_layers)
    return LayerHost(tmp_path / "host")
