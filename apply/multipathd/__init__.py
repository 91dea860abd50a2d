"""Communication with multipathd: the socket client, control commands, and parsers for its replies."""
