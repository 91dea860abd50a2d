"""The wire layer: message types, the codec, node keys and the ZeroMQ transport."""
