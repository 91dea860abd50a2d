"""The HTTP API on the local unix socket: the server, request parsing and the handlers.

An *operation* is one method and path with its handler. Reads are served from memory, writes become *edits* (signed configuration
changes), and errors are returned as problem documents (RFC 9457).
"""
