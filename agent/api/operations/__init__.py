"""The handlers of the HTTP API. Each module covers one subject and lists its routes in `OPERATIONS`."""
