"""The HTTP API on the local unix socket.

Reads are served from memory, writes become edits, and errors are returned as problem documents (RFC 9457).
"""
