"""The wire layer: message types, the codec, node keys and the ZeroMQ transport.

The *mesh* is the set of connections between members. *CURVE* is ZeroMQ's encryption and authentication by public key.
"""
